//go:build !linux

package nodenet

import (
	"net"
	"time"
)

func giveUpAfter(*net.TCPConn, time.Duration) {}
