//go:build !linux

package docker

import (
	"errors"
	"net/netip"
)

func listenersOf(int, string) ([]netip.AddrPort, error) { return nil, errors.ErrUnsupported }
