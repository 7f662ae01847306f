package provider

// Observer follows the HTTP requests of one model call. One client calls its methods in turn, but a program's own port may
// call several clients at the same time.
type Observer interface {
	// Sending is called before each attempt.
	Sending(url string)
	// Chunk receives each event of the response. It must not retain data.
	Chunk(data []byte)
}
