// Package buildkit is the client's side of a build by an engine's BuildKit: the session, in which the
// engine asks for files, secrets and logins, and the progress that it reports. BuildKit's own client does
// the same with gRPC, containerd and OpenTelemetry, which every start of this program would pay for.
package buildkit

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"sync"

	"github.com/docker/docker/api/types/registry"
	"github.com/tonistiigi/fsutil"

	"shoal/internal/api"
)

// The methods of a session; see session/*/*.proto of BuildKit.
const (
	methodHealth = "/grpc.health.v1.Health/Check"
	methodFiles  = "/moby.filesync.v1.FileSync/DiffCopy"
	methodLogin  = "/moby.filesync.v1.Auth/Credentials"
	methodSecret = "/moby.buildkit.secrets.v1.Secrets/GetSecret"
)

// Session is what an engine may ask for during one build.
type Session struct {
	ID string
	// Key identifies the files: BuildKit asks only for those that differ from the last ones with this key.
	Key     string
	Dirs    map[string]fsutil.FS           // "context" and "dockerfile"
	Secrets map[string][]byte              // by ID
	Logins  map[string]registry.AuthConfig // by the host in names of images
}

// Headers returns those of the request to the engine's /session.
func (s *Session) Headers() map[string][]string {
	return map[string][]string{
		"X-Docker-Expose-Session-Uuid":        {s.ID},
		"X-Docker-Expose-Session-Name":        {"shoal"},
		"X-Docker-Expose-Session-Sharedkey":   {s.Key},
		"X-Docker-Expose-Session-Grpc-Method": {methodHealth, methodFiles, methodLogin, methodSecret},
	}
}

// Serve answers the engine on the upgraded connection of that request, until it is closed or ctx ends.
func (s *Session) Serve(ctx context.Context, conn net.Conn) {
	l := &oneConn{conn: make(chan net.Conn, 1), addr: conn.LocalAddr(), closed: make(chan struct{})}
	l.conn <- conn
	server := &http.Server{Handler: s, Protocols: new(http.Protocols), ErrorLog: log.New(io.Discard, "", 0)}
	server.Protocols.SetUnencryptedHTTP2(true)
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			_ = l.Close()
		}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	_ = server.Serve(l) // a build that needs the session reports its end
}

// ServeHTTP answers one call.
func (s *Session) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := call{w, r}
	w.Header().Set("Content-Type", "application/grpc")
	w.WriteHeader(http.StatusOK)
	if r.URL.Path == methodFiles {
		c.end(s.sendFiles(c))
		return
	}
	question, err := c.receive()
	var answer []byte
	if err == nil {
		answer, err = s.answer(r.URL.Path, decode(question).text(1))
	}
	if err == nil {
		err = c.send(answer)
	}
	c.end(err)
}

// answer returns the response of a method whose request has a name as its first field.
func (s *Session) answer(method, name string) ([]byte, error) {
	switch method {
	case methodHealth:
		return []byte{1 << 3, 1}, nil // status = SERVING
	case methodLogin:
		login := s.Logins[api.RegistryHost(name)]
		if login.IdentityToken != "" {
			return encode(nil, []byte(login.IdentityToken)), nil
		}
		return encode([]byte(login.Username), []byte(login.Password)), nil
	case methodSecret:
		if data, ok := s.Secrets[name]; ok {
			return encode(data), nil
		}
		return nil, statusError{codeNotFound, "secret " + name + " not found"}
	}
	// The engine then gets a registry's tokens by itself.
	return nil, statusError{codeUnimplemented, "unknown method " + method}
}

func (s *Session) sendFiles(c call) error {
	name := c.r.Header.Get("dir-name")
	dir, ok := s.Dirs[name]
	if !ok {
		return statusError{codeNotFound, "no directory " + name}
	}
	dir, err := fsutil.NewFilterFS(dir, &fsutil.FilterOpt{
		IncludePatterns: c.option("include-patterns"), ExcludePatterns: c.option("exclude-patterns"), FollowPaths: c.option("followpaths"),
	})
	if err != nil {
		return err
	}
	// If a file cannot be read, Send still waits for the engine, and the engine for the file.
	return fsutil.Send(c.Context(), c, interrupting{dir, c.r.Body}, nil)
}

// interrupting closes the input of a call when reading a file fails.
type interrupting struct {
	fsutil.FS
	input io.Closer
}

func (i interrupting) Open(path string) (io.ReadCloser, error) {
	f, err := i.FS.Open(path)
	// Send would take a file that cannot be opened for an empty one.
	return interruptingFile{f, err, i.input}, nil
}

type interruptingFile struct {
	file  io.ReadCloser
	err   error // of opening it
	input io.Closer
}

func (f interruptingFile) Read(p []byte) (n int, err error) {
	if err = f.err; err == nil {
		n, err = f.file.Read(p)
	}
	if err != nil && err != io.EOF {
		_ = f.input.Close()
	}
	return n, err
}

func (f interruptingFile) Close() error {
	if f.err != nil {
		return nil
	}
	return f.file.Close()
}

// oneConn is a listener with a single connection.
type oneConn struct {
	conn   chan net.Conn
	addr   net.Addr
	once   sync.Once
	closed chan struct{}
}

func (l *oneConn) Accept() (net.Conn, error) {
	select {
	case c := <-l.conn:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *oneConn) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *oneConn) Addr() net.Addr { return l.addr }
