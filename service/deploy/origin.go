package deploy

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// OriginOf returns the origin of a stack that is deployed from a folder of this machine. The path must be absolute.
// It reads git's files itself, because git may not be installed.
func OriginOf(dir string) api.Origin {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	host, _ := os.Hostname() // Without a host name, the path still tells most folders apart.
	origin := api.Origin{Host: host, Dir: dir}
	if root := checkoutRoot(dir); root != "" {
		origin.Repository = repositoryName(remoteURL(readGitFile(gitDir(root), "config")))
		if path, err := filepath.Rel(root, dir); err == nil && origin.Repository != "" {
			origin.Path = filepath.ToSlash(path)
		}
	}
	return origin
}

// SameProject reports whether two origins are the same project: the same folder of the same git repository in any
// checkout, or else the same folder on the same machine.
func SameProject(a, b api.Origin) bool {
	// The repository decides first, because a CI runner checks out all repositories at the same path.
	if a.Repository != "" && b.Repository != "" {
		return strings.EqualFold(a.Repository, b.Repository) && a.Path == b.Path
	}
	return a.Host == b.Host && a.Dir == b.Dir
}

// MayHaveMoved reports whether a project may have moved from a recorded folder to a folder of this machine, although
// SameProject cannot tell. It is false if git decides the question, or if both folders exist side by side.
func MayHaveMoved(recorded, here api.Origin) bool {
	if recorded.Repository != "" && here.Repository != "" {
		return false
	}
	if recorded.Host != here.Host {
		return true
	}
	_, err := os.Stat(recorded.Dir)
	return errors.Is(err, fs.ErrNotExist)
}

// maxGitFile limits the size of git's configuration files.
const maxGitFile = 1 << 20

// readGitFile returns the text of one of git's files, or "" if it cannot be read.
func readGitFile(dir, name string) string {
	data, err := bounded.ReadFile(filepath.Join(dir, name), maxGitFile)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

// gitDir returns the directory with the configuration of a checkout. That of a worktree is in the main checkout.
func gitDir(root string) string {
	dir := worktreeGitDir(root)
	return resolvePath(dir, readGitFile(dir, "commondir"))
}

// worktreeGitDir returns the directory with the HEAD of a checkout. In a submodule or a worktree, .git is a file that
// names that directory.
func worktreeGitDir(root string) string {
	if other, isLink := strings.CutPrefix(readGitFile(root, ".git"), "gitdir: "); isLink {
		return resolvePath(root, other)
	}
	return filepath.Join(root, ".git")
}

func resolvePath(base, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(base, path)
}

// remoteURL returns the URL of the remote "origin" in a git configuration, or else the URL of the first remote.
func remoteURL(config string) string {
	var section, first string
	for line := range strings.Lines(config) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			section = line
			continue
		}
		key, value, _ := strings.Cut(line, "=")
		if !strings.HasPrefix(section, "[remote ") || !strings.EqualFold(strings.TrimSpace(key), "url") {
			continue
		}
		url := strings.Trim(value, " \t\"")
		if strings.HasPrefix(section, `[remote "origin"]`) {
			return url
		}
		first = cmp.Or(first, url)
	}
	return first
}

// repositoryName reduces the URL of a git remote to its host and path, so that the HTTPS and SSH URLs of a repository
// are equal. It drops every part that can hold credentials. It does not parse the URL, because passwords in remotes
// are often not escaped.
func repositoryName(url string) string {
	_, rest, hasScheme := strings.Cut(url, "://")
	if !hasScheme {
		rest = url
	}
	rest = rest[strings.LastIndex(rest, "@")+1:]
	if i := strings.IndexAny(rest, "?# "); i >= 0 {
		rest = rest[:i]
	}
	if !hasScheme {
		rest = strings.Replace(rest, ":", "/", 1) // This is the form HOST:PATH of scp.
	}
	host, path, _ := strings.Cut(rest, "/")
	if i := strings.LastIndex(host, ":"); i > strings.LastIndex(host, "]") {
		host = host[:i] // SSH and HTTPS use different ports.
	}
	return strings.TrimSuffix(strings.TrimSuffix(host+"/"+strings.Trim(path, "/"), ".git"), "/")
}

// GitOrigin returns the origin that a checkout has for a stack that deploys from git.
func GitOrigin(spec api.GitSpec) api.Origin {
	dir := path.Join(".", spec.Path)
	if len(spec.Files) > 0 {
		dir = path.Join(dir, path.Dir(spec.Files[0]))
	}
	return api.Origin{Repository: repositoryName(spec.URL), Path: dir}
}
