//go:build !linux

package logstore

import "errors"

// rotations needs inotify. The daemon runs only on Linux.
type rotations struct{}

func newRotations(func(string)) *rotations { return &rotations{} }

func (*rotations) add(_, _ string) error { return errors.ErrUnsupported }
func (*rotations) remove(string)         {}
func (*rotations) close()                {}
