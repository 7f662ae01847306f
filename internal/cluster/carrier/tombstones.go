package carrier

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

// maxTombstones limits the tombstones. The oldest are dropped first.
const maxTombstones = 65_536

// tombstone records a finished request.
type tombstone struct {
	// taken is true if the request was passed to the pool. Otherwise it was rejected for reason.
	taken  bool
	reason messages.Refused_Reason
	at     time.Time
}

// reply returns the reply to a duplicate: the rejection, or an empty response because the result is no longer
// stored.
func (e tombstone) reply(id, by string) proto.Message {
	if e.taken {
		return &messages.Answered{Id: id, By: by}
	}
	return &messages.Refused{Id: id, By: by, Reason: e.reason}
}

// tombstones keeps late or duplicate requests from running.
type tombstones struct {
	byID map[string]tombstone
	// order holds the IDs, oldest first.
	order []string
}

func newTombstones() tombstones { return tombstones{byID: map[string]tombstone{}} }

func (p *tombstones) add(id string, ended tombstone) {
	if len(p.order) >= maxTombstones {
		p.dropOldest()
	}
	p.byID[id] = ended
	p.order = append(p.order, id)
}

func (p *tombstones) dropOldest() {
	delete(p.byID, p.order[0])
	p.order = p.order[1:]
}

func (p *tombstones) sweep(now time.Time) {
	for len(p.order) > 0 && now.Sub(p.byID[p.order[0]].at) > retention {
		p.dropOldest()
	}
}
