package messages

import "google.golang.org/protobuf/proto"

// Question is a request that gets exactly one reply.
type Question interface {
	proto.Message
	// QuestionID is unique among the sender's requests.
	QuestionID() string
	// Failed returns the reply that reports an error.
	Failed(why *Failure) proto.Message
}

// Failed returns a [Catalogue] without a snapshot.
func (q *GetCatalogue) Failed(why *Failure) proto.Message {
	return &Catalogue{RequestId: q.GetRequestId(), Failure: why}
}

// Failed returns a [CallDone] for an unsent call. An actor that may have sent the call
// must build its own reply.
func (q *CallTool) Failed(why *Failure) proto.Message {
	return &CallDone{CallId: q.GetCallId(), Failure: why, StaleKey: why.GetStaleKey()}
}

// Failed returns an empty [Connections].
func (q *ListConnections) Failed(why *Failure) proto.Message {
	return &Connections{RequestId: q.GetRequestId(), Failure: why}
}

// Failed returns a [Disconnected] that reports no closed connections.
func (q *Disconnect) Failed(why *Failure) proto.Message {
	return &Disconnected{RequestId: q.GetRequestId(), Failure: why}
}

// Failed returns a [TokenReady] without a token.
func (q *NeedToken) Failed(why *Failure) proto.Message {
	return &TokenReady{RequestId: q.GetRequestId(), Failure: why}
}

// QuestionID returns the request ID.
func (q *NeedToken) QuestionID() string { return q.GetRequestId() }

// QuestionID returns the request ID.
func (q *GetCatalogue) QuestionID() string { return q.GetRequestId() }

// QuestionID returns the call ID.
func (q *CallTool) QuestionID() string { return q.GetCallId() }

// QuestionID returns the request ID.
func (q *ListConnections) QuestionID() string { return q.GetRequestId() }

// QuestionID returns the request ID.
func (q *Disconnect) QuestionID() string { return q.GetRequestId() }
