// Package gitserver serves a Git repository for tests over HTTP and SSH, using the real git binary.
package gitserver

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// Token is the only access token that the test server accepts over HTTP.
const Token = "t0ken"

// Repository is a Git repository for tests. It starts with a branch main that has no commits.
type Repository struct {
	t   testing.TB
	Dir string
	// Away makes the HTTP server respond with status 503 while it is true.
	Away atomic.Bool
	// Requests counts the requests to the HTTP server.
	Requests atomic.Int64
	// LFSURL is the URL of the Git LFS API that the SSH server refers to.
	LFSURL string

	mu       sync.Mutex
	statuses []string
	checks   sync.Map // checks holds the state of the check "test" by commit.
	lfs      sync.Map // lfs holds the content of Git LFS files by their hashes.
}

// New returns an empty repository.
func New(t testing.TB) *Repository { return newIn(t, filepath.Join(t.TempDir(), "team", "shop.git")) }

// Sibling returns an empty repository that the same HTTP server serves next to this one.
func (r *Repository) Sibling(name string) *Repository {
	return newIn(r.t, filepath.Join(filepath.Dir(r.Dir), name))
}

func newIn(t testing.TB, dir string) *Repository {
	testenv.Need(t, testenv.Programs("git"))
	r := &Repository{t: t, Dir: dir}
	r.check(os.MkdirAll(r.Dir, 0o755))
	r.Git("init", "--initial-branch=main")
	return r
}

func (r *Repository) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// Git runs a git command in the repository and returns its output.
func (r *Repository) Git(args ...string) string {
	r.t.Helper()
	return r.GitWith("", args...)
}

// GitWith is like Git, but passes input to the command's standard input.
func (r *Repository) GitWith(input string, args ...string) string {
	r.t.Helper()
	cmd := exec.Command("git", append([]string{"-C", r.Dir, "-c", "user.name=Ada", "-c", "user.email=ada@example.com"}, args...)...)
	cmd.Stdin, cmd.Env = strings.NewReader(input), append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// Commit writes files, given as alternating names and contents, commits all changes in the repository, and
// returns the commit hash.
func (r *Repository) Commit(message string, files ...string) string {
	r.t.Helper()
	for file := range slices.Chunk(files, 2) {
		name := filepath.Join(r.Dir, file[0])
		r.check(errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(file[1]), 0o644)))
	}
	r.Git("add", "--all")
	r.Git("commit", "--allow-empty", "--message", message)
	return r.Git("rev-parse", "HEAD")
}

// ServeHTTP serves the repository over HTTP until the test ends, and returns its URL path. The server also
// accepts commit statuses through Gitea's API.
func (r *Repository) ServeHTTP(l net.Listener) string {
	git, err := exec.LookPath("git")
	r.check(err)
	backend := &cgi.Handler{
		Path:   git,
		Args:   []string{"http-backend"},
		Stderr: io.Discard,
		Env:    []string{"GIT_PROJECT_ROOT=" + filepath.Dir(filepath.Dir(r.Dir)), "GIT_HTTP_EXPORT_ALL=1"},
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		r.Requests.Add(1)
		switch _, password, _ := q.BasicAuth(); {
		case r.Away.Load():
			http.Error(w, "<h1>maintenance</h1>", http.StatusServiceUnavailable)
		case password != Token && q.Header.Get("Authorization") != "Bearer "+Token:
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(q.URL.Path, FormerName):
			redirectFormerName(w, q)
		case strings.Contains(q.URL.Path, ".git/info/lfs/objects/"):
			r.serveLFS(w, q)
		case path.Dir(q.URL.Path) == "/api/v1/repos/team/shop/statuses":
			r.serveStatuses(w, q)
		case strings.HasPrefix(q.URL.Path, "/api/v1/repos/team/shop/commits/"):
			r.serveCheck(w, q)
		default:
			backend.ServeHTTP(w, q)
		}
	})}
	go func() { _ = server.Serve(l) }()
	r.t.Cleanup(func() { _ = server.Close() })
	return "/team/shop.git"
}

// Statuses returns one line for each commit status that was set, with the commit, context, state and description.
func (r *Repository) Statuses() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.statuses, "\n")
}

// ServeSSH serves the repository at any path until the test ends. It returns the only private key that is accepted,
// and the fingerprints of the server's Ed25519 and ECDSA keys.
func (r *Repository) ServeSSH(l net.Listener) (key []byte, hostKeys []string) {
	public, private, _ := ed25519.GenerateKey(nil)
	block, err := ssh.MarshalPrivateKey(private, "")
	r.check(err)
	config := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, shown ssh.PublicKey) (*ssh.Permissions, error) {
		if !bytes.HasSuffix(shown.Marshal(), public) {
			return nil, errors.New("unknown key")
		}
		return nil, nil
	}}
	_, first, _ := ed25519.GenerateKey(nil)
	second, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	r.check(err)
	for _, k := range []any{first, second} {
		signer, err := ssh.NewSignerFromKey(k)
		r.check(err)
		config.AddHostKey(signer)
		hostKeys = append(hostKeys, ssh.FingerprintSHA256(signer.PublicKey()))
	}
	r.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go r.uploadPack(conn, config)
		}
	}()
	return pem.EncodeToMemory(block), hostKeys
}

// uploadPack handles the first command on an SSH connection by running "git upload-pack", or by granting access to Git LFS.
func (r *Repository) uploadPack(conn net.Conn, config *ssh.ServerConfig) {
	defer conn.Close()
	server, channels, others, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(others)
	asked, ok := <-channels
	if !ok {
		return
	}
	channel, requests, err := asked.Accept()
	if err != nil {
		return
	}
	switch command := <-requests; {
	case command == nil || command.Reply(true, nil) != nil:
	case bytes.Contains(command.Payload, []byte("git-lfs-authenticate")):
		r.authenticateLFS(channel)
	default:
		cmd := exec.Command("git", "upload-pack", r.Dir)
		cmd.Stdin, cmd.Stdout = channel, channel
		_ = cmd.Run() // Ignore errors, because the git client detects a failure itself.
	}
	_, _ = channel.Close(), server.Wait()
}
