//go:build !linux

package backup

import (
	"errors"
	"os"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// setXattrs fails, because the extended attributes of Linux mean nothing on other systems.
func setXattrs(*os.Root, *tree.Entry) error { return errors.ErrUnsupported }

// setLinkTime fails, because there is no portable way to set the time of a symbolic link itself.
func setLinkTime(*os.Root, *tree.Entry) error { return errors.ErrUnsupported }
