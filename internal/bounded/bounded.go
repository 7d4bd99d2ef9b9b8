// Package bounded reads files and streams into memory up to a limit. A user may name any file, also one that
// never ends, such as /dev/zero.
package bounded

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// MaxFile is the limit for keys, certificates and files of settings. It is far above the size of any of them.
	MaxFile = 4 << 20
	// MaxLine is the limit for a password, a token or an answer on stdin.
	MaxLine = 64 << 10
)

// TooLargeError says that an input exceeds its limit.
type TooLargeError struct {
	Name  string // a path, or "stdin"
	Limit int64  // in bytes
}

// Error implements error.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s is larger than %s, which is the limit: check that it is the right input", e.Name, size(e.Limit))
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

// Read returns all data of r, or a *TooLargeError if it has more than limit bytes. name is for errors.
func Read(name string, r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	switch {
	case errors.As(err, new(*os.PathError)): // it has the name already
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

// ReadLine returns the next line of r with its line break, or the rest of r if that has none. It may read beyond the line.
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
