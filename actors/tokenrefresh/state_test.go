package tokenrefresh

import "testing"

// A transition that is missing from the table is reported once, and must not keep the grant from working.
func TestMachine_MakesAndReportsUnlistedTransition(t *testing.T) {
	m := newMachine(rules{})
	m.become(Refreshing)
	if err := m.takeIllegal(); err == nil || m.state != Refreshing {
		t.Errorf("the state is %s and the error is %v, want refreshing and an error", m.state, err)
	}
	m.become(Valid)
	if err := m.takeIllegal(); err != nil {
		t.Errorf("after a listed transition: %v", err)
	}
}
