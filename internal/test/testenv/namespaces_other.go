//go:build !linux

package testenv

import "errors"

func tryNamespaces() error { return errors.ErrUnsupported }
