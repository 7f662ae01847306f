package mcptest

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// flood writes n spaces, which JSON allows before a value.
func (x *Exchange) flood(w io.Writer, n int64) {
	blanks := bytes.Repeat([]byte{' '}, 64<<10)
	for ; n > 0 && x.Context().Err() == nil; n -= int64(len(blanks)) {
		if _, err := w.Write(blanks[:min(n, int64(len(blanks)))]); err != nil {
			return
		}
	}
}

// Huge responds with n bytes of blanks and then the ordinary reply, as JSON without a
// Content-Length.
func Huge(n int64) Behaviour {
	return Headers(http.StatusOK, "application/json").Then(
		Do("", func(x *Exchange) { x.flood(x.writer, n) }),
		Write("$REPLY"),
	).Named(fmt.Sprintf("%d bytes of JSON", n))
}

// HugeStatus responds with an HTTP error and n bytes of blanks.
func HugeStatus(status int, n int64) Behaviour {
	return Headers(status, "text/plain").Then(
		Do("", func(x *Exchange) { x.flood(x.writer, n) }),
	).Named(fmt.Sprintf("status %d and %d bytes", status, n))
}

// HugeEvent responds with one event of n bytes that ends in the ordinary reply.
func HugeEvent(n int64) Behaviour {
	return Headers(http.StatusOK, "text/event-stream").Then(
		Write("data: "),
		Do("", func(x *Exchange) { x.flood(x.writer, n) }),
		Write("$REPLY\n\n"),
	).Named(fmt.Sprintf("an event of %d bytes", n))
}

// GzipBomb responds with a small gzip body that unpacks to n bytes and the ordinary reply,
// whether or not the client accepts gzip.
func GzipBomb(n int64) Behaviour { return Bomb(n, "gzip").Named(fmt.Sprintf("gzip of %d bytes", n)) }

// Bomb responds with n bytes and the normal reply in the given content codings, innermost
// first, whether or not the client accepts them. Codings other than gzip and deflate are
// declared but not applied.
func Bomb(n int64, codings ...string) Behaviour {
	named := strings.Join(codings, ", ")
	return Do(fmt.Sprintf("%s of %d bytes", named, n), func(x *Exchange) {
		reply := x.Reply()
		x.Writer().Header().Set("Content-Type", "application/json")
		x.Writer().Header().Set("Content-Encoding", named)
		packed := io.Writer(x.Writer())
		for _, coding := range slices.Backward(codings) {
			var packer io.WriteCloser
			switch coding {
			case "gzip":
				packer = gzip.NewWriter(packed)
			case "deflate":
				packer = zlib.NewWriter(packed)
			default:
				continue
			}
			defer packer.Close()
			packed = packer
		}
		x.flood(packed, n)
		_, _ = io.WriteString(packed, reply)
	})
}

// HugeHeader sends the ordinary response with an extra header of n bytes.
func HugeHeader(n int) Behaviour {
	return Header("X-Padding", strings.Repeat("x", n)).Then(Ordinary()).Named(fmt.Sprintf("a reply under a header of %d bytes", n))
}

// Drip responds with headers and then one blank after each pause, forever.
func Drip(contentType string, pause time.Duration) Behaviour {
	return Headers(http.StatusOK, contentType).Then(Do("", func(x *Exchange) {
		x.over = true
		for backoff.Sleep(x.Context(), pause) == nil {
			writeFlushed(x.writer, " ")
		}
	})).Named("a drip")
}

// Endless responds with headers and then an endless stream of spaces.
func Endless(contentType string) Behaviour {
	return Headers(http.StatusOK, contentType).Then(Do("", func(x *Exchange) {
		x.over = true
		x.flood(x.writer, 1<<62)
	})).Named("an endless body")
}
