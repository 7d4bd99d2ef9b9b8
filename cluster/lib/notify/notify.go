// Package notify provides helpers that wake goroutines when there is work to do or when a timer fires.
package notify

// Chan is a notification channel that coalesces notifications: several sends before a receive cause only one
// wake-up. The receiver must therefore recheck all relevant state.
type Chan chan struct{}

// NewChan returns a Chan with no pending notification.
func NewChan() Chan { return make(Chan, 1) }

// Notify wakes the receiver of the channel. It never blocks.
func (b Chan) Notify() {
	select {
	case b <- struct{}{}:
	default: // A notification is already pending.
	}
}
