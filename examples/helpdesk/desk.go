package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// ticket is a customer's request about an order.
type ticket struct {
	ID       int     `json:"id"`
	Opened   string  `json:"opened"`
	Customer string  `json:"customer"`
	Subject  string  `json:"subject"`
	Status   string  `json:"status" jsonschema:"open, closed or refunded"`
	Amount   float64 `json:"amount" jsonschema:"the value of the order in EUR"`
	Refunded float64 `json:"refunded,omitempty" jsonschema:"the amount that was refunded"`

	// age is the number of days since the ticket was opened. It never changes, so yesterday has tickets on any date.
	age int
}

// sampleTickets returns the tickets of each user, by the user's token.
func sampleTickets() map[string][]ticket {
	return map[string][]ticket{
		"desk-token-of-ann": {
			{
				ID:       101,
				age:      45,
				Customer: "Weber",
				Subject:  "Kettle leaks",
				Status:   "open",
				Amount:   35,
			},
			{
				ID:       102,
				age:      1,
				Customer: "Okafor",
				Subject:  "Teapot arrived broken",
				Status:   "open",
				Amount:   24.5,
			},
			{
				ID:       103,
				age:      1,
				Customer: "Silva",
				Subject:  "Where is my parcel?",
				Status:   "closed",
				Amount:   60,
			},
			{
				ID:       104,
				age:      1,
				Customer: "Novak",
				Subject:  "Espresso machine is dented, leaks",
				Status:   "open",
				Amount:   480,
			},
			{
				ID:       105,
				age:      0,
				Customer: "Haddad",
				Subject:  "Change of address",
				Status:   "open",
				Amount:   18,
			},
		},
		"desk-token-of-bob": {
			{
				ID:       201,
				age:      6,
				Customer: "Rossi",
				Subject:  "Invoice is missing",
				Status:   "closed",
				Amount:   75,
			},
			{
				ID:       202,
				age:      1,
				Customer: "Tanaka",
				Subject:  "Wrong colour",
				Status:   "closed",
				Amount:   32,
			},
			{
				ID:       203,
				age:      1,
				Customer: "Dubois",
				Subject:  "Grinder does not start",
				Status:   "open",
				Amount:   129,
			},
			{
				ID:       204,
				age:      1,
				Customer: "Larsen",
				Subject:  "Lid is missing",
				Status:   "open",
				Amount:   12,
			},
		},
	}
}

// newDesk returns the MCP endpoint. The bearer token selects a user's tickets, so no argument can reach another user's.
func newDesk(zone *time.Location) http.Handler {
	handlers := map[string]http.Handler{}
	for token, tickets := range sampleTickets() {
		server := (&queue{zone: zone, tickets: tickets}).server()
		handlers[token] = mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, known := handlers[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]
		if !known {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "the token is missing or unknown", http.StatusUnauthorized)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// queue holds one user's tickets in memory.
type queue struct {
	zone    *time.Location
	mu      sync.Mutex
	tickets []ticket
}

func (q *queue) server() *mcp.Server {
	server := mcp.NewServer(&mcp.Implementation{Name: "desk", Version: "1.0.0"}, nil)
	// By default, the runtime requires approval for every tool that is not read-only.
	readOnly := &mcp.ToolAnnotations{ReadOnlyHint: true}
	destructive := &mcp.ToolAnnotations{DestructiveHint: new(true)}
	mcp.AddTool(server, &mcp.Tool{
		Name:        "list_tickets",
		Description: "List the user's tickets that were opened in a period.",
		Annotations: readOnly,
	}, q.list)
	mcp.AddTool(server, &mcp.Tool{Name: "get_ticket", Description: "Get one of the user's tickets.", Annotations: readOnly}, q.get)
	mcp.AddTool(server, &mcp.Tool{Name: "refund", Description: "Refund the order of an open ticket.", Annotations: destructive}, q.refund)
	return server
}

type period struct {
	From string `json:"from" jsonschema:"the first day, as in 2030-01-31"`
	To   string `json:"to" jsonschema:"the last day, inclusive"`
}

type ticketList struct {
	Tickets []ticket `json:"tickets"`
}

func (q *queue) list(_ context.Context, _ *mcp.CallToolRequest, in period) (*mcp.CallToolResult, ticketList, error) {
	found := ticketList{Tickets: []ticket{}}
	for _, day := range []string{in.From, in.To} {
		if _, err := time.Parse(time.DateOnly, day); err != nil {
			return nil, found, fmt.Errorf("%q is not a date such as 2030-01-31", day)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, ticket := range q.tickets {
		ticket = q.dated(ticket)
		if in.From <= ticket.Opened && ticket.Opened <= in.To {
			found.Tickets = append(found.Tickets, ticket)
		}
	}
	return nil, found, nil
}

type ticketID struct {
	Ticket int `json:"ticket" jsonschema:"the ticket's ID"`
}

func (q *queue) get(_ context.Context, _ *mcp.CallToolRequest, in ticketID) (*mcp.CallToolResult, ticket, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	found, err := q.find(in.Ticket)
	if err != nil {
		return nil, ticket{}, err
	}
	return nil, q.dated(*found), nil
}

type refundRequest struct {
	Ticket int     `json:"ticket" jsonschema:"the ticket's ID"`
	Amount float64 `json:"amount" jsonschema:"in EUR, at most the value of the order"`
}

// refund accepts one refund per ticket, so a large one cannot be split into small ones that need no approval.
func (q *queue) refund(_ context.Context, _ *mcp.CallToolRequest, in refundRequest) (*mcp.CallToolResult, ticket, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	found, err := q.find(in.Ticket)
	switch {
	case err != nil:
		return nil, ticket{}, err
	case found.Status != "open":
		return nil, ticket{}, fmt.Errorf("ticket %d is already %s", found.ID, found.Status)
	case in.Amount <= 0 || in.Amount > found.Amount:
		return nil, ticket{}, fmt.Errorf("the amount must be above 0 and at most %.2f EUR", found.Amount)
	}
	found.Status = "refunded"
	found.Refunded = in.Amount
	return nil, q.dated(*found), nil
}

// find returns a ticket. The caller holds q.mu.
func (q *queue) find(id int) (*ticket, error) {
	i := slices.IndexFunc(q.tickets, func(ticket ticket) bool { return ticket.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("you have no ticket %d", id)
	}
	return &q.tickets[i], nil
}

// dated returns the ticket with the date that its age gives today.
func (q *queue) dated(ticket ticket) ticket {
	year, month, day := time.Now().In(q.zone).Date()
	ticket.Opened = time.Date(year, month, day-ticket.age, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	return ticket
}
