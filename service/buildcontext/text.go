package buildcontext

import (
	"errors"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// Text is userfile.Text for a Dockerfile or a .dockerignore file, in which Docker accepts comments in any encoding
// of single bytes.
func Text(name string, data []byte) ([]byte, error) {
	text, err := userfile.Text(name, data)
	if errors.Is(err, userfile.ErrNotUTF8) {
		return text, nil
	}
	return text, err
}
