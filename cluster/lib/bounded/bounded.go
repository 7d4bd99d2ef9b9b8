// Package bounded reads files and streams into memory up to a size limit. The limit is needed because a user
// may name any file, including an endless one such as /dev/zero.
package bounded

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// MaxFile is the size limit for key files, certificates and configuration files. It is far larger than
	// any such file needs to be.
	MaxFile = 4 << 20
	// MaxLine is the size limit for a password, a token or an answer to a prompt on stdin.
	MaxLine = 64 << 10
)

// TooLargeError says that an input exceeds its limit.
type TooLargeError struct {
	Name  string // a path, or "stdin"
	Limit int64  // in bytes
}

// Error implements error.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s is larger than the limit of %s: check that you gave the right input", e.Name, size(e.Limit))
}

func size(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", n>>20)
	case n%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// Read returns all data from r, or a *TooLargeError if r has more than limit bytes. name identifies the input
// in error messages.
func Read(name string, r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	switch {
	case errors.As(err, new(*os.PathError)): // An os.PathError already contains the file name.
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case int64(len(data)) > limit:
		return nil, &TooLargeError{Name: name, Limit: limit}
	}
	return data, nil
}

// ReadFile is like os.ReadFile, but returns a *TooLargeError if the file has more than limit bytes.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Read(path, f, limit)
}

// ReadLine returns the next line of r including its line break, or the rest of r if there is no line break.
// It may consume data from r beyond the end of the line.
func ReadLine(name string, r io.Reader) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(r, MaxLine+1)).ReadString('\n')
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return "", err
	case len(line) > MaxLine:
		return "", &TooLargeError{Name: "the line on " + name, Limit: MaxLine}
	}
	return line, nil
}
