package evalcase_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/turn/evalcase"
)

func TestCall_IgnoreLineAcceptsTheCall(t *testing.T) {
	for _, test := range []struct{ recorded, ignore, given, want string }{
		{`{"order":7,"note":"a"}`, "", `{"note":"a","order":7.0}`, ""},
		{`{"order":7}`, "", `{"order":"7"}`, "order"},
		{`{"order":9007199254740993}`, "", `{"order":9007199254740992}`, "order"},
		{`{"order":7}`, "", `{"order":7,"details":{}}`, "details"},
		{`{"details":{"reason":"a","amount":5}}`, "details.reason", `{"details":{"reason":"b","amount":5}}`, ""},
		{`{"details":{"reason":"a","amount":5}}`, "details.reason", `{"details":{"amount":6}}`, "details.amount"},
		{`{"details":{"reason":"a"}}`, "details.reason", `{}`, ""},
		{`{"details":{"reason":"a"}}`, "reason", `{"details":{"reason":"b"}}`, "details.reason"},
		{`{"a.b":1,"c[0]":1}`, "a.b c[0]", `{"a.b":2,"c[0]":2}`, ""},
		{`{"items":[{"sku":1,"note":"a"},{"sku":2}]}`, "items[].note", `{"items":[{"sku":1},{"sku":2,"note":"b"}]}`, ""},
		{`{"items":[{"note":"a"},{"note":"a"}]}`, "items[0].note", `{"items":[{"note":"b"},{"note":"b"}]}`, "items.note"},
		{`{"items":[{"sku":1}]}`, "items.note", `{"items":[{"sku":1},{"sku":1}]}`, "items"},
		{`{"a, b":1,"no":1}`, "", `{}`, "a, b|no"},
	} {
		call := evalcase.Call{Tool: "pay", Arguments: evalcase.JSON(test.recorded), Ignore: strings.Fields(test.ignore)}
		if got := strings.Join(call.Differences([]byte(test.given)), "|"); got != test.want || call.Matches("pay", []byte(test.given)) != (got == "") {
			t.Errorf("%+v: the differences are %q", test, got)
		}
		text := "input: hi\nhost_tools: [{name: pay}]\ncalls:\n- tool: pay\n  arguments: '" + test.recorded + "'\n  " + call.IgnoreLine([]byte(test.given))
		if c, _, err := evalcase.Parse("case.yaml", []byte(text)); err != nil || !c.Calls[0].Matches("pay", []byte(test.given)) {
			t.Errorf("%s does not match %s; err = %v", text, test.given, err)
		}
	}
}

func TestCall_UnknownIgnores(t *testing.T) {
	call := evalcase.Call{Arguments: `{"details":{"reason":"a"},"items":[{"note":"a"}]}`, Ignore: []string{"details.reason", "reason", "items.note", "items[1]", "memo", "mmeo"}}
	if got := call.UnknownIgnores(evalcase.Tool{InputSchema: `{"properties":{"memo":{}}}`}); !slices.Equal(got, []string{"reason", "items[1]", "mmeo"}) {
		t.Errorf("got %q", got)
	}
}

func TestCall_DistanceClassifiesDifferences(t *testing.T) {
	tool := evalcase.Tool{InputSchema: `{"properties":{"days":{"default":30},"mode":{"enum":["a b c","a b d"]},"sent":{"default":false},` +
		`"stage":{"anyOf":[{"$ref":"#/$defs/Stage"},{"type":"null"}]}},"$defs":{"Stage":{"enum":["on hold","on time"]}}}`}
	check := func(want string, pairs ...string) {
		for pair := range slices.Chunk(pairs, 2) {
			for i := range pair {
				if got := agreementOf(tool, pair[i], pair[1-i]); got != want {
					t.Errorf("%s for the entry %s: got %s, want %s", pair[1-i], pair[i], got, want)
				}
			}
		}
	}
	check("same",
		`{"order":7}`, `{"order":"7","verbose":true,"limit":10,"max_results":5,"per_page":5,"fields":["status"],"page":1,"days":30,"cursor":null,"format":"json","tags":[]}`,
		`{"order":7,"reason":"check"}`, `{"order":7,"reason":"Verifying order 7, so as not to refund twice."}`,
		"refund policy", "What are the policies on refunds?",
		"order 7 status", "What is the status of order #7?",
		"orders of Ann", "list all of ann's orders",
		"refund policy", "Hello! The refund policy, please. Thanks.",
		"total>100", "total > 100",
		"is:open label:bug", "label:bug is:open",
		"orders that are not paid", "orders that aren't paid",
		`{"about":"the policy on returns"}`, `{"about":"returns policy"}`,
	)
	check("doubt",
		"refund policy", "How do I get my money back?",
		"open orders", "closed orders",
		"orders", "unpaid orders",
		"orders", "Orders. Only unpaid ones.",
		"orders", "orders: unpaid",
		"ann owes bob", "bob owes ann",
		"paid orders, unpaid invoices", "unpaid orders, paid invoices",
		`{"query":"shirt"}`, `{"query":"shirt","size":"XL"}`,
		`{"query":"parser"}`, `{"query":"parser","language":"go"}`,
		"orders of ann", "orders of bob",
		"orders before 2025", "orders after 2025",
		"flights from Paris to Rome", "flights from Rome to Paris",
		"status: open", "status: closed",
		"已付款的订单", "未付款的订单",
		"👍", "👎",
		`{"query":"ann"}`, `{}`,
		`{"comment":"late parcel"}`, `{"comment":"early parcel"}`,
		`{"city":"new york"}`, `{"city":"new delhi"}`,
		`{"city":"paris"}`, `{"town":"rome"}`,
		`{"limit":5}`, `{"limit":10}`,
		`{"customer":3}`, `{"customer":3,"paid":true}`,
		`{"customer":3}`, `{"customer":3,"status":"open"}`,
	)
	check("conflict",
		`{"order":7}`, `{"order":8}`,
		`{"order":7}`, `{}`,
		`{"order":7}`, `{"orderId":8}`,
		`{"customer":3}`, `{"customer":3,"order":8}`,
		`{"orders":[7,8]}`, `{"orders":[7]}`,
		`{"filter":{"sku":"AB-1"}}`, `{"filter":{"sku":"AB-2"}}`,
		"status of order 7", "status of order 8",
		"status of order 7", "status of the order",
		"moves from 7 to 8", "moves from 8 to 7",
		"balance below -7 euros", "balance below 7 euros",
		"订单7的状态", "订单8的状态",
		"mail from ann@example.com", "mail from bob@example.com",
		"orders with total > 100", "orders with total < 100",
		"total > 100", "total >= 100",
		"total > 100", "100 > total",
		"state = open", "state != open",
		"bugs is:open", "bugs is:closed",
		"crash label:bug", "crash -label:bug",
		"red OR blue", "red AND blue",
		"orders paid: true", "orders paid: false",
		"paid: true sent: false", "paid: false sent: true",
		"orders that are paid", "orders that are not paid",
		"paid but not shipped", "shipped but not paid",
		"orders with a receipt", "orders without a receipt",
		`{"customer":"ann van der berg"}`, `{"customer":"bob van der berg"}`,
		`{"status":"open"}`, `{"status":"closed"}`,
		`{"mode":"a b c"}`, `{"mode":"a b d"}`,
		`{"stage":"on hold"}`, `{"stage":"on time"}`,
		`{"paid":true}`, `{"paid":false}`,
		`{"order":7,"options":{"history":true}}`, `{"order":7,"options":{"history":false}}`,
		`{}`, `{"sent":true}`,
		`{}`, `{"page":2}`,
		`{}`, `{"max_price":100}`,
		`{}`, `{"year":2025}`,
	)
}

// agreementOf classifies a call. Arguments that are not JSON are the text of a query.
func agreementOf(tool evalcase.Tool, recorded, given string) string {
	object := func(text string) string {
		if strings.HasPrefix(text, "{") {
			return text
		}
		return `{"query":"` + text + `"}`
	}
	switch d := (evalcase.Call{Arguments: evalcase.JSON(object(recorded))}).Distance(tool, []byte(object(given))); {
	case len(d.Conflicts) > 0:
		return "conflict"
	case len(d.Doubts) > 0:
		return "doubt"
	}
	return "same"
}
