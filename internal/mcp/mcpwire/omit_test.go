package mcpwire

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/messages"
)

func TestStdio_OmitsValuesFromErrors(t *testing.T) {
	withStdioPeer(t, func(t *testing.T, p stdioPeer) {
		faults := make(chan *Fault, 1)
		go func() {
			call := &messages.CallTool{Omit: []string{"$.ssn"}}
			_, fault := p.client.Exchange(t.Context(), &Message{Method: methodCallTool, Call: callParams{call: call, arguments: []byte("{}")}})
			faults <- fault
		}()
		fmt.Fprintf(p, `{"id":%s,"error":{"code":1,"message":"no","data":{"ssn":"078","id":2}}}`+"\n", p.next().Get("id").Raw)
		fault := <-faults
		if got := fault.Error() + string(fault.RawError()); strings.Contains(got, "078") || strings.Count(got, `{"id":2}`) != 2 {
			t.Errorf("got %s", got)
		}
	})
}

func TestOmit_WaitsForTheMemoryOfItsCopies(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(16 << 20)
		other := budget.Open("acme", "")
		testfail.On(t, other.Charge(t.Context(), 16<<20))
		account := budget.Open("acme", "run")
		defer account.Close()

		var result *messages.ToolResult
		var reading sync.WaitGroup
		reading.Go(func() {
			s := &Session{options: &Options{}}
			raw := fmt.Appendf(nil, `{"structuredContent":{"ssn":"%s","id":2}}`, strings.Repeat("078", 100<<10))
			result, _ = s.readResult(membudget.With(t.Context(), account), &messages.CallTool{Omit: []string{"$.ssn"}}, raw, true)
		})
		synctest.Wait()
		waiting := budget.Usage().Waiting
		other.Close()
		reading.Wait()
		if got := string(result.GetRaw()); waiting != 1 || account.Used() != 0 || !strings.Contains(got, `{"id":2}`) {
			t.Errorf("%d waited, %d bytes are still charged, and the result is %.100s", waiting, account.Used(), got)
		}
	})
}

func TestOmit_KeepsThePageThatTheUserMustOpen(t *testing.T) {
	const page = `{"elicitations":[{"mode":"url","url":"https://example.com/078"}]}`
	call := &messages.CallTool{Omit: []string{"$..url", "$..ssn"}}
	for _, test := range []struct {
		code int64
		data string
		kept bool
	}{
		{codeURLElicitationRequired, page, true},
		{codeURLElicitationRequired, `{"ssn":"078"}`, false},
		{codeInternal, page, false},
	} {
		sent := &ServerError{Code: test.code, Data: []byte(test.data)}
		got := new(Options).rpcFault(sent.omitting(call)).Error()
		if strings.Contains(got, "078") != test.kept {
			t.Errorf("error %d with %s became %q", test.code, test.data, got)
		}
	}
}
