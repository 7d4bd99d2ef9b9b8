// Package login keeps the logins of "shoal login": which clusters a user knows, and as whom. Each is a configuration for
// docker, too.
package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"shoal/internal/secret"
)

// Login is what "shoal login" keeps for shoal itself, in a directory that is also a complete
// configuration for docker; see dockerfiles.go.
type Login struct {
	Name string `json:"-"`
	Dir  string `json:"-"` // that of the login

	Host string // such as tcp://manager:2376
	// Pin identifies the cluster's root certificate; see access.Pin.
	Pin   string       `json:",omitempty"`
	Token secret.Value `json:",omitzero"` // of shoal, or an ID token
	// Provider is set if a person logged in, and renews the ID token.
	Provider *Provider `json:",omitempty"`
}

const (
	loginFile = "login.json"
	// lastFile has the name of the last login. Names of logins do not begin with a dot.
	lastFile = ".last"
)

// loginName is what Docker accepts as the name of a context.
var loginName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$`)

// home returns the directory with a directory for each login.
func home() (string, error) {
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("find the directory for logins: %w", err)
	}
	return filepath.Join(dir, ".shoal"), nil
}

// New returns a login without its token.
func New(name, host string) (*Login, error) {
	if !loginName.MatchString(name) || name == "default" {
		return nil, fmt.Errorf("name of the login %q: must have two or more of [a-zA-Z0-9_.+-], begin with a letter or digit, and not be \"default\": choose one with --name", name)
	}
	dir, err := home()
	if err != nil {
		return nil, err
	}
	return &Login{Name: name, Dir: filepath.Join(dir, name), Host: host}, nil
}

// Last returns the login that was made last; nil if there is none.
func Last() (*Login, error) {
	dir, err := home()
	if err != nil {
		return nil, nil // nobody has logged in
	}
	name, err := os.ReadFile(filepath.Join(dir, lastFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return Read(strings.TrimSpace(string(name)))
}

// Read returns a login that was stored.
func Read(name string) (*Login, error) {
	l, err := New(name, "")
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(filepath.Join(l.Dir, loginFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no login %s: %s", name, knownLogins())
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, l); err != nil {
		return nil, fmt.Errorf("%s: %w: make it again with \"shoal login --name %s\"", filepath.Join(l.Dir, loginFile), err, name)
	}
	return l, nil
}

// Names returns those of all logins, in order.
func Names() (names []string) {
	if dir, err := home(); err == nil {
		files, _ := filepath.Glob(filepath.Join(dir, "*", loginFile)) // only bad patterns are errors
		for _, f := range files {
			names = append(names, filepath.Base(filepath.Dir(f)))
		}
	}
	return names
}

// knownLogins lists the logins for error messages.
func knownLogins() string {
	names := Names()
	if len(names) == 0 {
		return "there are none; \"shoal login\" makes one"
	}
	return "there are " + strings.Join(names, ", ")
}

// Store writes the login, and the files that docker needs.
func (l *Login) Store() error {
	if err := l.writeDocker(); err != nil {
		return err
	}
	data, err := json.MarshalIndent(l, "", "\t")
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(l.Dir, loginFile), data)
}

// Remember makes the login the one that is used where no daemon runs.
func (l *Login) Remember() error {
	return replaceFile(filepath.Join(filepath.Dir(l.Dir), lastFile), []byte(l.Name+"\n"))
}

// Remove forgets the login.
func (l *Login) Remove() error {
	last := filepath.Join(filepath.Dir(l.Dir), lastFile)
	if name, err := os.ReadFile(last); err == nil && strings.TrimSpace(string(name)) == l.Name {
		if err := os.Remove(last); err != nil {
			return err
		}
	}
	return os.RemoveAll(l.Dir)
}

// replaceFile writes a file that only its owner can read. Other commands see either its old or its
// new content.
func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new*") // has mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails if all went well
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// HostOf returns the name or address in a daemon's address.
func HostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
