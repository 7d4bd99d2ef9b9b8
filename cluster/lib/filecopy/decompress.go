package filecopy

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
)

// Decompress copies an archive, and decompresses it if it is in the gzip format.
func Decompress(to io.Writer, from io.Reader) error {
	buffered := bufio.NewReader(from)
	magic, err := buffered.Peek(2)
	if errors.Is(err, io.EOF) {
		return errors.New("the input is empty: it must be a tar archive")
	}
	from = buffered
	if bytes.Equal(magic, []byte{0x1f, 0x8b}) {
		from, err = gzip.NewReader(buffered)
	}
	if err == nil {
		_, err = io.Copy(to, from)
	}
	return err
}
