package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// stallTimeout ends a download that receives nothing. A slow download may take any time.
const stallTimeout = time.Minute

// source is the place that has the files of a release.
type source interface {
	fmt.Stringer
	open(ctx context.Context, name string) (io.ReadCloser, error)
}

// locate splits a location into the source, and the name of a file if the location names one.
func locate(location string) (from source, name string, err error) {
	location = strings.TrimPrefix(location, "file://")
	if !strings.Contains(location, "://") {
		info, err := os.Stat(location)
		if err != nil {
			return nil, "", fmt.Errorf("open the release: %w", err)
		}
		if info.IsDir() {
			return directory(location), "", nil
		}
		return directory(filepath.Dir(location)), filepath.Base(location), nil
	}
	base, err := url.Parse(location)
	if err != nil {
		// The outer error quotes the URL, which may have a password.
		return nil, "", fmt.Errorf("invalid URL of the release: %w", errors.Unwrap(err))
	}
	if base.Scheme != "http" && base.Scheme != "https" || base.Host == "" {
		return nil, "", fmt.Errorf("release %q: expected a file, a directory, or an http or https URL", server{base})
	}
	_, name = path.Split(base.Path)
	if isIndexFile(name) || slices.Contains([]string{".gz", ".zip", ".deb", ".rpm"}, path.Ext(name)) {
		return server{base.JoinPath("..")}, name, nil
	}
	return server{base}, "", nil
}

type directory string

func (d directory) String() string { return string(d) }

func (d directory) open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

type server struct {
	base *url.URL
}

// String leaves out the user and the query, which may have credentials.
func (s server) String() string {
	return (&url.URL{Scheme: s.base.Scheme, Host: s.base.Host, Path: s.base.Path}).String()
}

func (s server) open(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stalled := time.AfterFunc(stallTimeout, func() { cancel(fmt.Errorf("the server sent nothing for %s", stallTimeout)) })
	body, err := s.get(ctx, name)
	if err != nil {
		stalled.Stop()
		cancel(nil)
		return nil, fmt.Errorf("download %s: %w", name, err)
	}
	return &download{body: body, stalled: stalled, cancel: cancel}, nil
}

func (s server) get(ctx context.Context, name string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base.JoinPath(name).String(), nil)
	if err != nil {
		return nil, err
	}
	// Some servers label a .tar.gz as gzip-encoded. Without this header, Go would decompress it.
	request.Header.Set("Accept-Encoding", "identity")
	client := http.Client{CheckRedirect: checkRedirect}
	response, err := client.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // The outer *url.Error quotes the query.
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	response.Body.Close()
	switch response.StatusCode {
	case http.StatusNotFound:
		return nil, fmt.Errorf("HTTP status 404: %w", fs.ErrNotExist)
	case http.StatusForbidden:
		return nil, fmt.Errorf("HTTP status 403: %w", fs.ErrPermission)
	}
	return nil, fmt.Errorf("HTTP status %d", response.StatusCode)
}

func checkRedirect(next *http.Request, earlier []*http.Request) error {
	if earlier[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
		return errors.New("the server redirects from HTTPS to plain HTTP")
	}
	if len(earlier) >= 10 {
		return errors.New("too many redirects")
	}
	return nil
}

// download is the body of a response. Each read postpones the stall timeout.
type download struct {
	body    io.ReadCloser
	stalled *time.Timer
	cancel  context.CancelCauseFunc
}

func (d *download) Read(p []byte) (int, error) {
	d.stalled.Reset(stallTimeout)
	return d.body.Read(p)
}

func (d *download) Close() error {
	defer d.cancel(nil)
	d.stalled.Stop()
	return d.body.Close()
}
