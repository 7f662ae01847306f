package console_test

import "testing"

func TestChat_OffersToSendUnreadMessagesAgain(t *testing.T) {
	b := newBank(t)
	b.play("unread.js", "stopWithUnreadMessages")
	checkAccessible(t, b.page)
	b.play("unread.js", "sendAgain")
}
