// Package buildkit implements the client side of a build with the Docker engine's BuildKit. It serves the
// session, in which the engine requests files, secrets and registry credentials, and it prints the build
// progress. BuildKit's own client is not used because it depends on gRPC, containerd and OpenTelemetry, which
// would slow down every start of this program.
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

	"github.com/shoal-cluster/shoal/cluster/api"
)

// These are the gRPC methods of a session. See session/*/*.proto in BuildKit.
const (
	methodHealth = "/grpc.health.v1.Health/Check"
	methodFiles  = "/moby.filesync.v1.FileSync/DiffCopy"
	methodLogin  = "/moby.filesync.v1.Auth/Credentials"
	methodSecret = "/moby.buildkit.secrets.v1.Secrets/GetSecret"
)

// Session holds the files, secrets and registry credentials that the engine may request during one build.
type Session struct {
	ID string
	// Key identifies the build context. BuildKit only requests the files that have changed since the last
	// session with the same key.
	Key     string
	Dirs    map[string]fsutil.FS           // "context" and "dockerfile"
	Secrets map[string][]byte              // by ID
	Logins  map[string]registry.AuthConfig // by registry host, as it appears in image names
}

// Headers returns the HTTP headers for the request to the engine's /session endpoint.
func (s *Session) Headers() map[string][]string {
	return map[string][]string{
		"X-Docker-Expose-Session-Uuid":        {s.ID},
		"X-Docker-Expose-Session-Name":        {"shoal"},
		"X-Docker-Expose-Session-Sharedkey":   {s.Key},
		"X-Docker-Expose-Session-Grpc-Method": {methodHealth, methodFiles, methodLogin, methodSecret},
	}
}

// Serve answers the engine's calls on the upgraded connection of the /session request, until the connection
// is closed or ctx is canceled.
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
	_ = server.Serve(l) // the error is ignored because a build that still needs the session reports the failure itself
}

// ServeHTTP handles one gRPC call from the engine.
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

// answer returns the response to a gRPC method whose request has a name as its first field.
func (s *Session) answer(method, name string) ([]byte, error) {
	switch method {
	case methodHealth:
		return []byte{1 << 3, 1}, nil // This is the protobuf encoding of a gRPC health check response with the status SERVING.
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
	// When the token methods are unimplemented, the engine fetches registry tokens itself.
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
	// If a file cannot be read, Send would wait for the engine while the engine waits for the file. Closing
	// the call's input breaks this deadlock.
	return fsutil.Send(c.Context(), c, interrupting{dir, c.r.Body}, nil)
}

// interrupting is a file system that closes the input of a gRPC call when reading a file fails.
type interrupting struct {
	fsutil.FS
	input io.Closer
}

func (i interrupting) Open(path string) (io.ReadCloser, error) {
	f, err := i.FS.Open(path)
	// Report the error on Read instead, because Send would treat a file that cannot be opened as an empty file.
	return interruptingFile{f, err, i.input}, nil
}

type interruptingFile struct {
	file  io.ReadCloser
	err   error // the error from opening the file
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
