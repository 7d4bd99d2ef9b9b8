package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// siteVisitor uses a web application as a browser does: with cookies, and following redirects.
type siteVisitor struct {
	ctx    context.Context
	domain string
	client *http.Client
}

func newSiteVisitor(ctx context.Context, domain string, transport http.RoundTripper) siteVisitor {
	jar, _ := cookiejar.New(nil) // New cannot fail without options.
	return siteVisitor{ctx: ctx, domain: domain, client: &http.Client{Transport: transport, Jar: jar, Timeout: 2 * time.Minute}}
}

// throughNode returns a transport for which every domain resolves to the node.
func throughNode(client, node *testbed.Host, roots *x509.CertPool) http.RoundTripper {
	return &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			return client.Dial(ctx, network, net.JoinHostPort(node.IP.String(), port))
		},
	}
}

// serverProxy is the reverse proxy of a server with Docker Compose. It terminates HTTPS, and forwards to a published port.
type serverProxy struct {
	client  *testbed.Host
	address string
}

func (p serverProxy) RoundTrip(request *http.Request) (*http.Response, error) {
	forwarded := request.Clone(request.Context())
	forwarded.Host = request.URL.Host
	forwarded.URL.Scheme = "http"
	forwarded.URL.Host = p.address
	forwarded.Header.Set("X-Forwarded-Proto", "https")
	return p.client.HTTP().Transport.RoundTrip(forwarded)
}

func (v siteVisitor) get(path string) (string, error) {
	return v.send(http.MethodGet, path, "", nil)
}

func (v siteVisitor) getJSON(path string, result any) error {
	body, err := v.get(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(body), result); err != nil {
		return fmt.Errorf("GET %s: %w\n%.500s", path, err, body)
	}
	return nil
}

// webForm is the content of an HTML form.
type webForm struct {
	fields map[string]string
	// fileField is the name of the field that uploads the file of an entry, or "".
	fileField string
	entry     string
}

func (v siteVisitor) submit(path string, form webForm) (string, error) {
	// Writing to a buffer cannot fail.
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for name, value := range form.fields {
		_ = w.WriteField(name, value)
	}
	if form.fileField != "" {
		file, _ := w.CreateFormFile(form.fileField, form.entry+".txt")
		_, _ = io.WriteString(file, fileOfEntry(form.entry))
	}
	_ = w.Close()
	return v.send(http.MethodPost, path, w.FormDataContentType(), &body)
}

// send requests a path, or a URL of the site, and returns the body of a successful response.
func (v siteVisitor) send(method, path, contentType string, body io.Reader) (string, error) {
	site := "https://" + v.domain
	request, err := http.NewRequestWithContext(v.ctx, method, site+strings.TrimPrefix(path, site), body)
	if err != nil {
		return "", err
	}
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	response, err := v.client.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", method, request.URL, err)
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return "", fmt.Errorf("%s %s: %s\n%.500s", method, request.URL, response.Status, text)
	}
	return string(text), nil
}
