package initprocess

import (
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const nativeSigwait = unix.SYS_RT_SIGTIMEDWAIT

// signalNumber returns the number of a signal such as "SIGTERM", "term" or "15", or 0.
func signalNumber(signal string) int {
	if number, err := strconv.Atoi(signal); err == nil {
		return number
	}
	return int(unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(signal), "SIG")))
}
