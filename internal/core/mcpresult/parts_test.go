package mcpresult

import (
	"fmt"
	"testing"
)

func TestBinaryPart_NamesAResource(t *testing.T) {
	const pdf = "application/pdf"
	for _, test := range []struct{ uri, mediaType, meta, want string }{
		{"mail://content/O8RTet", pdf, `{"filename":"Rechnung März.pdf"}`, "Rechnung März.pdf"},
		{"mail://content/O8RTet", pdf, `{"filename":"a%20b.pdf"}`, "a%20b.pdf"},
		{"file:///r.pdf", pdf, `{"filename":"Report"}`, "Report.pdf"},
		{"file:///r.pdf", pdf, `{"filename":"Report v1.2"}`, "Report v1.2.pdf"},
		{"file:///r.pdf", pdf, `{"filename":"Letter to Dr. Lee"}`, "Letter to Dr. Lee.pdf"},
		{"file:///r.pdf", pdf, `{"filename":"Invoice from example.com"}`, "Invoice from example.com.pdf"},
		{"x://a/r.pdf?v=1", pdf, `{"filename":"2401.12345v2"}`, "2401.12345v2.pdf"},
		{"file:///r.pdf", pdf, `{"filename":"a.PDF"}`, "a.PDF"},
		{"file:///r.pdf", pdf, `{"filename":"a.pdf "}`, "a.pdf"},
		{"file:///r.jpg", "image/jpeg", `{"filename":"a.jpeg"}`, "a.jpeg"},
		{"mail://content/O8RTet", pdf, `{"filename":"Report v1.2"}`, "Report v1.2.pdf"},
		{"mail://content/O8RTet", pdf, `{"filename":"logo.ai"}`, "logo.ai"},
		{"mail://content/O8RTet", "application/zip", `{"filename":"part.3mf"}`, "part.3mf"},
		{"file:///7.doc", "application/msword", `{"filename":"Contract.DOC"}`, "Contract.DOC"},
		{"mail://content/id@example.com", pdf, `{"filename":"Contract.pdf"}`, "Contract.pdf"},
		{"mail://content/1.2", "text/plain", `{"filename":"README"}`, "README"},
		{"mail://content/O8RTet", pdf, `{"filename":"../x\\a.pdf"}`, "a.pdf"},
		{"mail://content/O8RTet", pdf, `null`, "O8RTet.pdf"},
		{"file:///Rechnung%20M%C3%A4rz.pdf", pdf, `{}`, "Rechnung März.pdf"},
		{"s3://bucket/..%2Fa%5Cb.pdf", pdf, `{}`, ".._a_b.pdf"},
		{`file://C:\Users\ann\report.pdf`, pdf, `{}`, "report.pdf"},
		{`file:///C:/Users/Ann Lee\up 5%25.pdf`, pdf, `{}`, "up 5%25.pdf"},
		{`file://\\nas\ann.lee\report.pdf`, pdf, `{"filename":"Report"}`, "Report.pdf"},
		{`file://out\report.pdf`, pdf, `{}`, "report.pdf"},
		{`C:\Users\ann\report.pdf`, pdf, `{}`, "report.pdf"},
		{`docs://d:\ann.lee\O8RTet`, pdf, `{}`, "O8RTet.pdf"},

		// These names need no change.
		{"file:///home/a%5Cb.pdf", pdf, `{}`, "a_b.pdf"},
		{`badge://users/ACME\ann.pdf`, pdf, `{}`, "ACME_ann.pdf"},
		{`https://example.com/a.pdf?from=C:\b.pdf`, pdf, `{}`, "a.pdf"},
		{"https://example.com/a+b.pdf?v=1", pdf, `{"filename":7}`, "a+b.pdf"},
		{"file:///a.pdf", pdf, `{"filename":".."}`, "a.pdf"},
		{"file:///old.doc", "application/msword", `{"filename":"Contract"}`, "old.doc"},
		{"file:///d.tar.gz", "application/gzip", `{"filename":"Backup"}`, "d.tar.gz"},
		{"file:///clip.mp4", "video/mp4", `{"filename":"Demo from example.com"}`, "clip.mp4"},
		{"file:///d.parquet", "application/octet-stream", `{"filename":"Sales v1.2"}`, "d.parquet"},
		{"file:///100%.pdf", pdf, `{}`, "100%.pdf"},
		{"file:///10%cashback.pdf", pdf, `{}`, "10%cashback.pdf"},
		{"file:///up 5%25.pdf", pdf, `{}`, "up 5%25.pdf"},
		{"file:///19%01.pdf", pdf, `{}`, "19%01.pdf"},
		{"file:///scan", pdf, `{}`, "scan"},
		{"repo://main/README", "text/markdown", `{}`, "README"},
		{"repo://main/kubeconfig", "application/yaml", `{}`, "kubeconfig"},
		{"repo://main/server", "application/octet-stream", `{}`, "server"},
		{"repo://main/app.jar", "application/zip", `{}`, "app.jar"},
		{"data:application/pdf;base64,YQ==", pdf, `{}`, ""},
		{"", pdf, `{}`, ""},
	} {
		block := fmt.Appendf(nil, `{"type":"resource","_meta":%s,"resource":{"uri":%q,"mimeType":%q,"blob":"YQ=="}}`, test.meta, test.uri, test.mediaType)
		if got := binaryPart(block, "").GetName(); got != test.want {
			t.Errorf("%s has the name %q, want %q", block, got, test.want)
		}
	}
}
