package telemetry_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/telemetry"
)

func TestTraces_PartialSuccessIsALossOnlyIfSpansAreRejected(t *testing.T) {
	for rejected, wantLog := range map[int64]string{0: "sent a warning", 1: "trace export failed"} {
		body, _ := proto.Marshal(&collect.ExportTraceServiceResponse{
			PartialSuccess: &collect.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: "an attribute is deprecated"},
		})
		collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/x-protobuf")
			w.Write(body)
		}))
		defer collector.Close()
		core, logs := observer.New(zap.WarnLevel)
		p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 1, Logger: zap.New(core)}, callingModel(t), nil)
		run, err := p.Start(t.Context(), testScope, agent(t, nil), canary)
		awaitRun(t, run, err)
		p.shutdown()

		if logs.Len() != 1 || !strings.Contains(logs.All()[0].Message, wantLog) {
			t.Errorf("with %d rejected spans, the log has %v", rejected, logs.All())
		}
		page := httptest.NewRecorder()
		p.observer.Handler(p.Runtime).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if lostNothing := strings.Contains(page.Body.String(), "psych_traces_lost_total 0"); lostNothing != (rejected == 0) {
			t.Errorf("with %d rejected spans, psych_traces_lost_total is 0: %t", rejected, lostNothing)
		}
	}
}
