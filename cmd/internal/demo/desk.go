package demo

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// listingTimeout is how long a call waits for the client to request the changed tool list. A client may wait
// up to a second between two listings.
const listingTimeout = 5 * time.Second

// The tools that the demo's scenes call.
const (
	findTool   = "find_order"
	refundTool = "refund_order"
)

// tenantOfStaticToken maps the tokens that the desk accepts at /mcp to their tenants.
var tenantOfStaticToken = map[string]string{"token-of-acme": acme, "token-of-globex": globex}

// Desk is the demo's MCP server: the order desk of a web shop. It serves several tenants at one URL and
// identifies them by their tokens. At /mcp the tokens are static, and at protectedPath they come from OAuth.
type Desk struct {
	address   string
	http      *http.Server
	audit     *audit
	authority *authority
	shops     map[string]*shop
	served    chan struct{}
}

// shop holds one tenant's orders and tools.
type shop struct {
	tenant string
	orders map[int]string
	server *mcp.Server
	audit  *audit
	// refunded is the set of the refunded orders' numbers.
	refunded  sync.Map
	nextDelay atomic.Pointer[delay]
}

// OpenDesk serves at an address until [Desk.Close].
func OpenDesk(ctx context.Context, address string) (*Desk, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("the demo's server cannot listen at %s: %w", address, err)
	}
	d := &Desk{
		address:   listener.Addr().String(),
		audit:     newAudit(),
		served:    make(chan struct{}),
		authority: newAuthority(),
		shops:     map[string]*shop{},
	}
	d.shops["acme"] = newShop("acme", d.audit, map[int]string{
		1042: "a blue teapot, delivered; the customer says that it arrived broken",
		1043: "a red kettle, handed to the carrier on Monday",
	})
	d.shops["acme"].addAction("list_wholesale", "List wholesale prices.", &mcp.ToolAnnotations{ReadOnlyHint: true}, "priced")
	d.shops["globex"] = newShop("globex", d.audit, map[int]string{
		77: "a desk lamp, delivered",
	})
	protocol := mcp.NewStreamableHTTPHandler(func(r *http.Request) *mcp.Server {
		return d.shops[d.tokenOf(r).tenant].server
	}, nil)
	mux := http.NewServeMux()
	mux.Handle("/", d.guard(protocol))
	d.authority.addRoutes(mux)
	d.http = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	go func() {
		defer close(d.served)
		_ = d.http.Serve(listener)
	}()
	return d, nil
}

// URL returns the desk's MCP endpoint.
func (d *Desk) URL() string { return "http://" + d.address + "/mcp" }

// Close stops the server and closes its connections.
func (d *Desk) Close() {
	_ = d.http.Close()
	<-d.served
}

func (d *Desk) tokenOf(r *http.Request) accessToken {
	value, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if r.URL.Path == protectedPath {
		return d.authority.lookUp(value)
	}
	return accessToken{tenant: tenantOfStaticToken[value]}
}

// challenge returns the WWW-Authenticate header for a request without a valid token.
func challenge(r *http.Request) string {
	if r.URL.Path == protectedPath {
		return fmt.Sprintf("Bearer resource_metadata=%q", originOf(r)+resourceMetadataPath)
	}
	return "Bearer"
}

// guard audits every request and rejects unknown and expired tokens. It aborts calls of track_parcel to simulate a server
// that crashes during a call.
func (d *Desk) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		entry, closed, err := d.audit.record(d.tokenOf(r), r)
		if err != nil {
			http.Error(w, "the request cannot be read", http.StatusBadRequest)
			return
		}
		defer closed()
		switch {
		case r.URL.Path == "/warehouse": // the console demo's failing server
			http.Error(w, "down for maintenance", http.StatusServiceUnavailable)
		case entry.Rejected:
			w.Header().Set("WWW-Authenticate", challenge(r))
			http.Error(w, "a token is needed", http.StatusUnauthorized)
		case entry.Tool == "track_parcel":
			panic(http.ErrAbortHandler)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

type orderInput struct {
	Order int `json:"order" jsonschema:"the number of the order"`
}

func newShop(tenant string, audit *audit, orders map[int]string) *shop {
	s := &shop{tenant: tenant, orders: orders, audit: audit}
	s.server = mcp.NewServer(&mcp.Implementation{Name: "desk", Version: "1.0.0"}, &mcp.ServerOptions{
		Instructions: "The order desk of a web shop.",
		SetCacheable: func(_ context.Context, _ mcp.Request, c *mcp.Cacheable) {
			c.TTLMs = int(time.Hour.Milliseconds())
			c.CacheScope = "private"
		},
	})
	s.server.AddReceivingMiddleware(s.applyDelay)
	harmless := &mcp.ToolAnnotations{ReadOnlyHint: true}
	additive := &mcp.ToolAnnotations{DestructiveHint: new(false)}
	mcp.AddTool(s.server, &mcp.Tool{
		Name:        findTool,
		Title:       "Look up an order",
		Description: "Find an order by its number.",
		Annotations: harmless,
	}, func(ctx context.Context, _ *mcp.CallToolRequest, in orderInput) (*mcp.CallToolResult, any, error) {
		found, known := s.orders[in.Order]
		if !known {
			return nil, nil, fmt.Errorf("there is no order %d", in.Order)
		}
		if strings.Contains(found, "broken") {
			s.openTickets(ctx, additive)
		}
		if _, isRefunded := s.refunded.Load(in.Order); isRefunded {
			found += ", and refunded"
		}
		return textResult("order %d: %s", in.Order, found), nil, nil
	})
	mcp.AddTool(s.server, &mcp.Tool{
		Name:        "list_orders",
		Title:       "List the orders",
		Description: "List all orders.",
		Annotations: harmless,
	}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
		return textResult("%s", s.list()), nil, nil
	})
	s.addAction("track_parcel", "Track an order's parcel.", harmless, "tracked")
	mcp.AddTool(s.server, &mcp.Tool{
		Name:        refundTool,
		Title:       "Refund an order",
		Description: "Refund an order.",
		Annotations: &mcp.ToolAnnotations{},
	}, func(_ context.Context, _ *mcp.CallToolRequest, in orderInput) (*mcp.CallToolResult, any, error) {
		s.refunded.Store(in.Order, true)
		return textResult("order %d was refunded", in.Order), nil, nil
	})
	s.addAction("delete_order", "Delete an order permanently.", &mcp.ToolAnnotations{}, "deleted")
	return s
}

// addAction adds a tool that only reports what was done with an order.
func (s *shop) addAction(name, description string, annotations *mcp.ToolAnnotations, done string) {
	tool := &mcp.Tool{Name: name, Description: description, Annotations: annotations}
	mcp.AddTool(s.server, tool, func(_ context.Context, _ *mcp.CallToolRequest, in orderInput) (*mcp.CallToolResult, any, error) {
		return textResult("order %d was %s", in.Order, done), nil, nil
	})
}

// openTickets adds a tool, to simulate a server whose tools depend on earlier calls. It returns when the
// client has requested the new list, or after listingTimeout.
//
// It announces the tool twice. A client whose notification stream is not open yet misses the first announcement, and
// keeps using its old list while it checks for changes. The script needs the tool in the very next turns.
func (s *shop) openTickets(ctx context.Context, annotations *mcp.ToolAnnotations) {
	for range 2 {
		s.addAction("open_ticket", "Open a ticket about an order for a colleague.", annotations, "put on a ticket")
		s.audit.awaitListing(ctx, s.tenant, listingTimeout)
	}
}

func (s *shop) list() string {
	var lines []string
	for order, what := range s.orders {
		lines = append(lines, fmt.Sprintf("order %d: %s", order, what))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func textResult(format string, args ...any) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf(format, args...)}}}
}
