package command

import (
	"time"

	"github.com/moby/term"
)

// resizeLook is the interval for polling the terminal's size. Windows sends no signal when the size changes.
const resizeLook = 250 * time.Millisecond

// OnResize calls f whenever the terminal's size changes, until stop is called.
func OnResize(fd uintptr, f func()) (stop func()) {
	ended, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		look := time.NewTicker(resizeLook)
		defer look.Stop()
		var last term.Winsize
		for {
			select {
			case <-ended:
				return
			case <-look.C:
			}
			if size, err := term.GetWinsize(fd); err == nil && *size != last {
				last = *size
				f()
			}
		}
	}()
	return func() {
		close(ended)
		<-done
	}
}
