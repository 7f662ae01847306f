package connection

// giveBack closes a stdio session that a Run cannot use, because the Run got no slot for another of its servers. It keeps a
// session that has served a call, and so may have state, and one for which another request is pending.
func (c *connection) giveBack(name string) []effect {
	session := c.sessionOf(name)
	if session == nil || c.slots[name].calledEpoch == session.epoch || c.machine.hasCalls(name) {
		return nil
	}
	for _, listing := range c.listings.relayed {
		if listing.session == session {
			return nil
		}
	}
	return c.machine.becomeClosed(c.machine.slots[name])
}
