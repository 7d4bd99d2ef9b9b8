package command

import (
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// Env returns an environment variable, or the default if it is empty.
func Env(name, otherwise string) string {
	// A variable that was set from a file with Windows line endings ends in \r.
	if v := strings.TrimSpace(os.Getenv(name)); v != "" {
		return v
	}
	return otherwise
}

// ReadFrom reads a file, or stdin if the name is "-". Its size limit is higher than the cluster's limit,
// because the server reports violations of the cluster's limit itself.
func (c *CLI) ReadFrom(from string) ([]byte, error) {
	data, err := c.ReadUpTo(from, maxContent)
	if err != nil {
		return nil, fmt.Errorf("error reading content from %q: %w", from, err)
	}
	return data, nil
}

const maxContent = 2 << 20

// ReadUpTo reads a file, or stdin if the name is "-". It returns an error if the input is larger than limit bytes.
func (c *CLI) ReadUpTo(from string, limit int64) ([]byte, error) {
	if from == "-" {
		return bounded.Read("stdin", c.In, limit)
	}
	return bounded.ReadFile(from, limit)
}

// ReadText reads a text file that is encoded in UTF-8, or in UTF-16 with a byte order mark.
func ReadText(name string) ([]byte, error) {
	data, err := bounded.ReadFile(name, bounded.MaxFile)
	if err != nil {
		return nil, err
	}
	return userfile.Text(name, data)
}

// ReadSecret reads a password or token from stdin, in the encodings that ReadText accepts. It removes the line break
// at the end.
func (c *CLI) ReadSecret() (string, error) {
	data, err := bounded.Read("stdin", c.In, bounded.MaxLine)
	if err != nil {
		return "", err
	}
	text, err := userfile.Text("stdin", data)
	return strings.TrimRight(string(text), "\r\n"), err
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
