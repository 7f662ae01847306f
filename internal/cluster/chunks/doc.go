// Package chunks splits large messages between nodes into chunks, and limits the data queued for a slow peer.
//
// Proto.Actor's remoting has no backpressure: messages to a stalled peer stay in the sender's memory. So a
// large message is sent in chunks (messages.Piece) with a sliding window: each acknowledged chunk lets the
// next one be sent.
package chunks
