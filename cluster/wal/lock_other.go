//go:build !unix

package wal

import (
	"errors"
	"os"
)

// lock always fails on this operating system. Managers require Linux, but the code must compile because the
// client is built for all systems.
func lock(*os.File) (free bool, err error) { return false, errors.ErrUnsupported }
