package mcpwire

import (
	"fmt"
	"strings"
	"testing"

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
