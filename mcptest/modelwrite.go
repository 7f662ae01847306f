package mcptest

import (
	"net/http"
	"slices"
)

// object is JSON under construction; its members are sorted when it is encoded.
type object map[string]any

func (a ModelAnswer) write(w http.ResponseWriter, format api, request ModelRequest, hr *http.Request) {
	if a.released != nil {
		select {
		case <-a.released:
		case <-hr.Context().Done():
			return
		}
	}
	for name, value := range a.header {
		w.Header().Set(name, value)
	}
	if a.failed != nil {
		w.Header().Set("Content-Type", "application/json")
	}
	switch {
	case a.raw != nil:
		w.WriteHeader(max(a.status, http.StatusOK))
		writeFlushed(w, *a.raw)
	case a.failed != nil:
		w.WriteHeader(a.status)
		writeFlushed(w, jsonOf(format.failure(a.status, *a.failed)))
	case request.Stream:
		beginEvents(w)
		a.writeChunks(w, format, request, hr)
	default:
		w.Header().Set("Content-Type", "application/json")
		body := jsonOf(format.completion(a, request))
		if a.breaking != breaksNot {
			body = body[:len(body)/2]
		}
		writeFlushed(w, body)
		a.stop(w, format, hr)
	}
}

// writeChunks streams the response.
func (a ModelAnswer) writeChunks(w http.ResponseWriter, format api, request ModelRequest, hr *http.Request) {
	chunks, end := format.chunks(a, request)
	for i, chunk := range chunks {
		if a.breaking != breaksNot && i == a.after {
			break
		}
		writeFlushed(w, chunk)
	}
	if a.breaking != breaksNot {
		a.stop(w, format, hr)
		return
	}
	writeFlushed(w, end)
}

// stop ends a broken response as a.breaking specifies.
func (a ModelAnswer) stop(w http.ResponseWriter, format api, hr *http.Request) {
	switch a.breaking {
	case breaksNot, breaksEnd:
	case breaksCut:
		panic(http.ErrAbortHandler)
	case breaksIdle:
		<-hr.Context().Done()
	case breaksError:
		writeFlushed(w, format.event(a.extra))
	}
}

// splitInHalf splits a call's arguments in two, between characters.
func splitInHalf(arguments string) []string {
	half := len(arguments) / 2
	for half > 0 && arguments[half]>>6 == 0b10 { // inside a character
		half--
	}
	return []string{arguments[:half], arguments[half:]}
}

// splitText splits text into chunks of at most 8 characters.
func splitText(text string) (split []string) {
	for characters := range slices.Chunk([]rune(text), 8) {
		split = append(split, string(characters))
	}
	return split
}
