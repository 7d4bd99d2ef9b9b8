package command

import (
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"

	"shoal/cli/compose"
	"shoal/internal/bounded"
)

// Env returns an environment variable, or the default if it is empty.
func Env(name, otherwise string) string {
	if v := strings.TrimSpace(os.Getenv(name)); v != "" { // a file from Windows leaves \r at the end
		return v
	}
	return otherwise
}

// ReadFrom reads a file, or stdin if the name is "-". Its limit exceeds the cluster's, which the server reports itself.
func (c *CLI) ReadFrom(from string) ([]byte, error) {
	data, err := c.ReadUpTo(from, maxContent)
	if err != nil {
		return nil, fmt.Errorf("error reading content from %q: %w", from, err)
	}
	return data, nil
}

const maxContent = 2 << 20

// ReadUpTo reads a file, or stdin if the name is "-". More than limit bytes are an error.
func (c *CLI) ReadUpTo(from string, limit int64) ([]byte, error) {
	if from == "-" {
		return bounded.Read("stdin", c.In, limit)
	}
	return bounded.ReadFile(from, limit)
}

// ReadText reads a text file as people save them: in UTF-8 or, with a byte-order mark, in UTF-16.
func ReadText(name string) ([]byte, error) {
	data, err := bounded.ReadFile(name, bounded.MaxFile)
	if err != nil {
		return nil, err
	}
	return compose.Text(name, data)
}

// ReadPEM reads a PEM file that a flag names.
func ReadPEM(path string) (string, error) {
	data, err := ReadText(path)
	if err != nil {
		return "", err
	}
	if block, _ := pem.Decode(data); block == nil {
		return "", errors.New("file contents must be in PEM format")
	}
	return string(data), nil
}
