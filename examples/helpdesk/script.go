package main

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	memoryPath = "/memory/MEMORY.md"
	help       = `I am a scripted model. Try "Summarize yesterday's tickets", "Refund ticket 102" or "Remember that I want only open tickets".`
)

// The phrases that the scripted model understands in a message and in a skill.
var (
	rememberPhrase = regexp.MustCompile(`(?is)^remember(?: that|:)? (.+)`)
	refundPhrase   = regexp.MustCompile(`(?i)refund ticket (\d{1,9})`)
	summaryPhrase  = regexp.MustCompile(`(?i)yesterday`)

	mondayPhrase  = regexp.MustCompile(`On a Monday, start with Friday`)
	columnsPhrase = regexp.MustCompile("columns `([^`]+)`")
	pathPhrase    = regexp.MustCompile("`(/files/[^`]+)`")
	maxAgePhrase  = regexp.MustCompile(`more than (\d+) days`)
)

// file is the arguments of write_file.
type file struct {
	Path    string `json:"path"`
	Content string `json:"content"`
}

// respond returns the next step of the task that the user's latest message sets.
func respond(c *conversation) message {
	switch {
	case rememberPhrase.MatchString(c.input):
		return remember(c, match(rememberPhrase, c.input))
	case !refundPhrase.MatchString(c.input) && !summaryPhrase.MatchString(c.input):
		return say(help)
	case c.today.IsZero():
		return say("I do not know today's date.")
	case refundPhrase.MatchString(c.input):
		id, _ := strconv.Atoi(match(refundPhrase, c.input))
		return refund(c, id)
	default:
		return summarize(c)
	}
}

// match returns the text of a phrase's group, or "".
func match(phrase *regexp.Regexp, text string) string {
	if found := phrase.FindStringSubmatch(text); found != nil {
		return found[1]
	}
	return ""
}

func remember(c *conversation, note string) message {
	result, called := c.results["write_file"]
	switch {
	case !c.has("write_file"):
		return say("I have no memory.")
	case !called:
		return call("write_file", file{memoryPath, strings.TrimSpace(strings.TrimSpace(c.memory)+"\n- "+note) + "\n"})
	case !saved(result):
		return say("I could not save that: " + result)
	default:
		return say("I will remember that.")
	}
}

func summarize(c *conversation) message {
	if c.mustLoad("daily-report") {
		return call("load_skill", map[string]string{"name": "daily-report"})
	}
	procedure := c.skills["daily-report"]
	result, called := c.results["desk__list_tickets"]
	if !called {
		days := 1
		if c.today.Weekday() == time.Monday && mondayPhrase.MatchString(procedure) {
			days = 3
		}
		return call("desk__list_tickets", period{c.today.AddDate(0, 0, -days).Format(time.DateOnly), c.today.AddDate(0, 0, -1).Format(time.DateOnly)})
	}
	var listed ticketList
	if json.Unmarshal([]byte(result), &listed) != nil {
		return say("I could not list the tickets: " + result)
	}
	open := slices.DeleteFunc(slices.Clone(listed.Tickets), notOpen)
	summary := fmt.Sprintf("Tickets of %s: %d new, %d still open.", cmp.Or(c.user, "this user"), len(listed.Tickets), len(open))
	path := strings.NewReplacer("USER", cmp.Or(c.user, "user"), "TODAY", c.today.Format(time.DateOnly)).Replace(match(pathPhrase, procedure))
	result, called = c.results["write_file"]
	switch {
	case path == "" || !c.has("write_file"):
		return say(summary)
	case !called:
		return call("write_file", file{path, report(listed.Tickets, match(columnsPhrase, procedure), c.memory)})
	case !saved(result):
		return say(summary + " I could not save the report: " + result)
	default:
		return say(summary + " The report is " + path + ".")
	}
}

func notOpen(ticket ticket) bool { return ticket.Status != "open" }

// report returns tickets as CSV with the given columns, such as "id,subject". It applies the preferences that it finds in memory.
func report(tickets []ticket, columns, memory string) string {
	var text strings.Builder
	writer := csv.NewWriter(&text)
	memory = strings.ToLower(memory)
	if strings.Contains(memory, "semicolon") {
		writer.Comma = ';'
	}
	if strings.Contains(memory, "only open") {
		tickets = slices.DeleteFunc(tickets, notOpen)
	}
	if strings.Contains(memory, "largest") {
		slices.SortStableFunc(tickets, func(a, b ticket) int { return cmp.Compare(b.Amount, a.Amount) })
	}
	rows := [][]string{strings.Split(strings.ReplaceAll(columns, " ", ""), ",")}
	for _, ticket := range tickets {
		fields := map[string]string{
			"id":       strconv.Itoa(ticket.ID),
			"opened":   ticket.Opened,
			"customer": ticket.Customer,
			"subject":  ticket.Subject,
			"status":   ticket.Status,
			"amount":   fmt.Sprintf("%.2f", ticket.Amount),
		}
		var row []string
		for _, column := range rows[0] {
			row = append(row, fields[column])
		}
		rows = append(rows, row)
	}
	_ = writer.WriteAll(rows) // a strings.Builder does not fail
	return text.String()
}

func refund(c *conversation, id int) message {
	if c.mustLoad("refund-policy") {
		return call("load_skill", map[string]string{"name": "refund-policy"})
	}
	result, called := c.results["desk__get_ticket"]
	if !called {
		return call("desk__get_ticket", ticketID{id})
	}
	var found ticket
	if json.Unmarshal([]byte(result), &found) != nil {
		return say("I could not read the ticket: " + result)
	}
	opened, _ := time.Parse(time.DateOnly, found.Opened)
	maxAge, err := strconv.Atoi(match(maxAgePhrase, c.skills["refund-policy"]))
	result, called = c.results["desk__refund"]
	switch {
	case notOpen(found):
		return say(fmt.Sprintf("Ticket %d is already %s.", id, found.Status))
	case err == nil && opened.AddDate(0, 0, maxAge).Before(c.today):
		return say(fmt.Sprintf("Ticket %d is more than %d days old, so I cannot refund it.", id, maxAge))
	case !called:
		return call("desk__refund", refundRequest{id, found.Amount})
	}
	// If an approver has changed the amount, a note about that follows the JSON.
	if json.NewDecoder(strings.NewReader(result)).Decode(&found) != nil || found.Refunded == 0 {
		return say("The refund is not confirmed: " + result)
	}
	return say(fmt.Sprintf("I refunded %.2f EUR to %s.", found.Refunded, found.Customer))
}
