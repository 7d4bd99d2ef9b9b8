// Package login stores the logins made with "shoal login": the clusters that a user has logged in to, and the
// credentials for each. Each login is also a Docker CLI configuration.
package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// Login is the data that "shoal login" stores for the shoal CLI. It is kept in a directory that is also a
// complete Docker CLI configuration; see dockerfiles.go.
type Login struct {
	Name string `json:"-"`
	Dir  string `json:"-"` // directory that holds the login's files

	Host string // such as tcp://manager:2376
	// Pin is the fingerprint (hash) of the cluster's root certificate. See access.Pin.
	Pin   string       `json:",omitempty"`
	Token secret.Value `json:",omitzero"` // a shoal access token or an OIDC ID token
	// Provider is set if a user logged in through an identity provider. It is used to renew the ID token.
	Provider *idprovider.Provider `json:",omitempty"`
}

const (
	loginFile = "login.json"
	// lastFile holds the name of the most recent login. The file cannot collide with a login, because login
	// names never start with a dot.
	lastFile = ".last"
)

// loginName matches the names that Docker accepts for a context.
var loginName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$`)

// home returns the directory that has one subdirectory for each login.
func home() (string, error) {
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("find the directory for logins: %w", err)
	}
	return filepath.Join(dir, ".shoal"), nil
}

// New returns a new login for a cluster. The login has no access token yet.
func New(name, host string) (*Login, error) {
	if !loginName().MatchString(name) || name == "default" {
		return nil, fmt.Errorf("invalid login name %q: must have two or more characters from [a-zA-Z0-9_.+-], begin with a "+
			"letter or digit, and not be \"default\": choose another name with --name", name)
	}
	dir, err := home()
	if err != nil {
		return nil, err
	}
	return &Login{Name: name, Dir: filepath.Join(dir, name), Host: host}, nil
}

// Last returns the most recent login, or nil if there is none.
func Last() (*Login, error) {
	dir, err := home()
	if err != nil {
		return nil, nil // without a home directory there are no logins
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
		return nil, fmt.Errorf("no login named %s: %s", name, knownLogins())
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, l); err != nil {
		return nil, fmt.Errorf("%s: %w: recreate the login with \"shoal login --name %s\"", filepath.Join(l.Dir, loginFile), err, name)
	}
	return l, nil
}

// Names returns the names of all stored logins, sorted.
func Names() (names []string) {
	if dir, err := home(); err == nil {
		files, _ := filepath.Glob(filepath.Join(dir, "*", loginFile)) // Glob fails only if the pattern is malformed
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
		return "there are no logins; create one with \"shoal login\""
	}
	return "the available logins are " + strings.Join(names, ", ")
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

// Remember makes this login the default, which commands use when no local daemon is running.
func (l *Login) Remember() error {
	return replaceFile(filepath.Join(filepath.Dir(l.Dir), lastFile), []byte(l.Name+"\n"))
}

// Remove deletes the login's files.
func (l *Login) Remove() error {
	last := filepath.Join(filepath.Dir(l.Dir), lastFile)
	if name, err := os.ReadFile(last); err == nil && strings.TrimSpace(string(name)) == l.Name {
		if err := os.Remove(last); err != nil {
			return err
		}
	}
	return os.RemoveAll(l.Dir)
}

// replaceFile atomically writes a file that only its owner can read. Concurrent commands see either the old
// or the new content.
func replaceFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new*") // the file is created with mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) // fails harmlessly after a successful rename
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// HostOf returns the hostname or IP address in a daemon's URL.
func HostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}
