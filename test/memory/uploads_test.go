//go:build linux && !race

package memory_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// pacedReader yields rate bytes per second.
type pacedReader struct {
	io.Reader

	rate int
}

func (r pacedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	time.Sleep(time.Duration(n) * time.Second / time.Duration(r.rate))
	return n, err
}

// chatWithPhotos returns a chat completion request with one earlier message for each copy of a photo.
func chatWithPhotos(photo string, copies int) io.Reader {
	parts := []io.Reader{strings.NewReader(`{"model": "reader", "messages": [`)}
	for range copies {
		parts = append(parts,
			strings.NewReader(`{"role": "user", "content": [{"type": "image_url", "image_url": {"url": "data:image/png;base64,`),
			strings.NewReader(photo),
			strings.NewReader(`"}}]}, {"role": "assistant", "content": "A photo."},`))
	}
	return io.MultiReader(append(parts, strings.NewReader(`{"role": "user", "content": "Thanks."}]}`))...)
}

// Two tenants resend long chats all at once, half of them slowly. Together the bodies are larger than the cap.
func testUploads(t *testing.T, binary string) {
	const chats, slowRate = 16, 4 * megabyte
	p := newDeployment(t).serve(binary, smallCap)
	photo := encodedPhoto(t) // 6.7 MB
	statuses := make([]int, chats)
	var requests sync.WaitGroup
	for i := range chats {
		body := chatWithPhotos(photo, []int{3, 9}[i%2]) // the longer chat overflows the buffer of 32 MiB
		if i < chats/2 {
			body = pacedReader{body, slowRate}
		}
		request, err := p.newRequest([]string{tenant, otherTenant}[i/2%2], "POST", "chat/completions", body)
		check(t, err)
		requests.Go(func() {
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Logf("chat %d: %v", i, err) // a client that is still writing can miss a 503
				return
			}
			defer response.Body.Close()
			statuses[i] = response.StatusCode
		})
	}
	requests.Wait()
	counts := map[int]int{}
	for _, status := range statuses {
		counts[status]++
	}
	p.peak(fmt.Sprintf("%d chats of 20 and 60 MB, with the statuses %v", chats, counts))
	if counts[http.StatusOK] < chats/2 || counts[http.StatusOK]+counts[http.StatusServiceUnavailable]+counts[0] != chats {
		t.Errorf("the statuses are %v, want mostly 200 and otherwise 503", counts)
	}
}
