// Package bulk moves large streams in large pieces, because each piece costs system calls and wakes a goroutine. It never
// waits for more data, so interactive streams are not delayed, and they use little memory.
package bulk

import "io"

const (
	// BlockSize is the size of the pieces of a fast stream.
	BlockSize = 256 << 10
	// firstBuffer is the size of the buffer of io.Copy.
	firstBuffer = 32 << 10
)

// Copy is like io.Copy, but doubles its buffer whenever a read fills it, up to BlockSize.
func Copy(to io.Writer, from io.Reader) error {
	buffer := make([]byte, firstBuffer)
	for {
		n, readErr := from.Read(buffer)
		if n > 0 {
			if _, err := to.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if readErr == io.EOF {
			return nil
		}
		if readErr != nil {
			return readErr
		}
		if n == len(buffer) && n < BlockSize {
			buffer = make([]byte, 2*n)
		}
	}
}
