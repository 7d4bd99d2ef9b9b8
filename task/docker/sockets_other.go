//go:build !linux

package docker

import (
	"errors"
	"net/netip"
)

func (kernelNetwork) Listeners(int, string) ([]netip.AddrPort, error) {
	return nil, errors.ErrUnsupported
}
