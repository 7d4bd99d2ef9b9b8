//go:build !linux

package docker

import (
	"context"
	"net"
)

func dialInside(context.Context, int, string, uint16) (net.Conn, error) {
	return nil, errProcessNotVisible
}
