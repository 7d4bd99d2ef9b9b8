package buildcontext

import (
	"bytes"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// Text converts a Dockerfile or a .dockerignore file from UTF-16 to UTF-8, and refuses a binary file by its name. Other
// content is returned unchanged, because Docker accepts comments in any encoding of single bytes.
func Text(name string, data []byte) ([]byte, error) {
	isUTF16 := bytes.HasPrefix(data, []byte{0xFF, 0xFE}) || bytes.HasPrefix(data, []byte{0xFE, 0xFF})
	if !isUTF16 && !bytes.Contains(data, []byte{0}) {
		return data, nil
	}
	return userfile.Text(name, data)
}
