package clients_test

// leaveLogin starts a login, and never returns from its page.
func (s takenStep) leaveLogin() {
	if wiki := s.world.wiki; wiki.browsing.TryLock() {
		defer wiki.browsing.Unlock()
		wiki.logins.Add(1)
		s.world.do("ann", "POST /v1/specs/agent/servers/wiki/authorize", "{}")
	}
}
