package compose

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// BuildSource says where the files of a build context come from. Exactly one field is set.
type BuildSource struct {
	Dir   string      `json:",omitempty"`
	Git   *GitContext `json:",omitempty"`
	Image string      `json:",omitempty"`
	// Service is the name that another service has in the Compose file. The context is that service's image.
	Service string `json:",omitempty"`
}

// GitContext is a build context in a git repository.
type GitContext struct {
	URL    string // without credentials, so that messages can show it
	Ref    string // a branch, tag or commit; "" for the default branch
	Subdir string // "" for the whole repository
	// Login holds the credentials that the URL had, as TOKEN or USER:TOKEN.
	Login secret.Value
}

// String returns the context in the form URL#REF:SUBDIR.
func (g *GitContext) String() string {
	fragment := strings.TrimSuffix(g.Ref+":"+g.Subdir, ":")
	return strings.TrimSuffix(g.URL+"#"+fragment, "#")
}

var (
	shortSSHURL = lazyregexp.New(`^[\w.-]+@[\w.-]+:`)
	archiveName = lazyregexp.New(`\.(tar|tgz|gz|bz2|xz|zst|zip)$`)
)

// filesSource parses the value of a context that has files: a directory or a git URL. dir is the project's directory.
func filesSource(dir, value string) (BuildSource, error) {
	if strings.HasPrefix(value, "github.com/") {
		value = "https://" + value
	}
	switch {
	case strings.Contains(value, "://") || shortSSHURL().MatchString(value):
		git, err := parseGitContext(value)
		return BuildSource{Git: git}, err
	case filepath.IsAbs(value):
		return BuildSource{Dir: value}, nil
	}
	return BuildSource{Dir: filepath.Join(dir, value)}, nil
}

// additionalSource parses a value of additional_contexts.
func (c converter) additionalSource(value string) (BuildSource, error) {
	if image, ok := strings.CutPrefix(value, "docker-image://"); ok {
		if _, err := reference.ParseNormalizedNamed(image); err != nil {
			return BuildSource{}, fmt.Errorf("%q is not a valid image name: %w", image, err)
		}
		return BuildSource{Image: image}, nil
	}
	key, ok := strings.CutPrefix(value, types.ServicePrefix)
	if !ok {
		return filesSource(c.model.WorkingDir, value)
	}
	other, exists := c.model.Services[key]
	if !exists {
		other, exists = c.model.DisabledServices[key]
	}
	switch {
	case !exists:
		return BuildSource{}, fmt.Errorf("%s names a service that is not defined", value)
	case other.Build == nil:
		return BuildSource{}, fmt.Errorf("%s names a service without a build section: use docker-image://%s", value, other.Image)
	}
	return BuildSource{Service: key}, nil
}

// parseGitContext parses URL#REF:SUBDIR. Its errors do not quote the URL, which may contain a password.
func parseGitContext(value string) (*GitContext, error) {
	g := &GitContext{}
	address, fragment, _ := strings.Cut(value, "#")
	address, query, _ := strings.Cut(address, "?")
	g.URL = address
	g.Ref, g.Subdir, _ = strings.Cut(fragment, ":")
	if err := g.setQuery(query); err != nil {
		return nil, err
	}
	g.Subdir = path.Clean(strings.TrimLeft(g.Subdir, "/"))
	if !fs.ValidPath(g.Subdir) {
		return nil, fmt.Errorf("the directory %q is outside the git repository", g.Subdir)
	}
	if g.Subdir == "." {
		g.Subdir = ""
	}
	if shortSSHURL().MatchString(address) {
		return g, nil
	}
	u, err := url.Parse(address)
	if err != nil {
		return nil, errors.New("the URL is not valid: use https://HOST/PATH#REF:DIRECTORY")
	}
	isWeb := u.Scheme == "http" || u.Scheme == "https"
	switch {
	case !isWeb && u.Scheme != "ssh" && u.Scheme != "git":
		return nil, fmt.Errorf("%s:// is not supported: use a directory or the URL of a git repository", u.Scheme)
	case u.Host == "" || strings.Trim(u.Path, "/") == "":
		return nil, errors.New("the URL has no host or no path: use https://HOST/PATH#REF:DIRECTORY")
	case isWeb && archiveName().MatchString(u.Path):
		return nil, fmt.Errorf("the archive %s cannot be a build context: unpack it into a directory, or use a git repository", path.Base(u.Path))
	case isWeb && u.User != nil:
		password, _ := u.User.Password()
		g.Login = secret.New(strings.Trim(u.User.Username()+":"+password, ":"))
		u.User = nil
		g.URL = u.String()
	}
	return g, nil
}

// setQuery reads the alternative to #REF:SUBDIR that newer versions of BuildKit accept, such as ?ref=main&subdir=app.
func (g *GitContext) setQuery(query string) error {
	values, err := url.ParseQuery(query)
	if err != nil {
		return errors.New("the query of the URL is not valid: use #REF:DIRECTORY")
	}
	for name := range values {
		switch value := values.Get(name); name {
		case "ref":
			g.Ref = value
		case "branch":
			g.Ref = "refs/heads/" + value
		case "tag":
			g.Ref = "refs/tags/" + value
		case "subdir":
			g.Subdir = cmp.Or(value, g.Subdir)
		default:
			return fmt.Errorf("the URL parameter %q is not supported: use #REF:DIRECTORY", name)
		}
	}
	return nil
}
