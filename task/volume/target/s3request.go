package target

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
)

// s3 is a target in a bucket. It needs four requests, so it uses only AWS's signer: a whole client
// (minio-go) added 1.5 MB to the binary and 380 KB of allocations to the start of every command.
type s3 struct {
	bucket      url.URL
	prefix      string
	region      string
	credentials credentials.Credentials
	transport   *http.Transport // no http.Client: redirects would lead to hosts that the user did not name
	proxyHost   string          // empty without a proxy
}

func newS3(c Config, at Location, dialer stallDialer) (*s3, error) {
	if c.S3AccessKey == "" || c.S3SecretKey.IsZero() {
		return nil, errors.New("no credentials: give an access key and a secret key")
	}
	s := &s3{
		prefix:      at.Path,
		region:      cmp.Or(c.S3Region, "us-east-1"),
		credentials: credentials.Credentials{AccessKeyID: c.S3AccessKey, SecretAccessKey: c.S3SecretKey.Reveal(), SessionToken: c.S3SessionToken.Reveal()},
		transport:   &http.Transport{DialContext: dialer.dial, TLSClientConfig: &tls.Config{}, MaxIdleConnsPerHost: 8, DisableCompression: true},
	}
	if escape(s.region) != s.region || strings.Contains(s.region, "/") {
		return nil, fmt.Errorf("invalid region %q: use a name such as eu-central-1", s.region)
	}
	var err error
	if s.bucket, err = bucketURL(c, at.Host, s.region); err != nil {
		return nil, err
	}
	if err := s.useProxy(); err != nil {
		return nil, err
	}
	if len(c.CA) > 0 {
		s.transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !s.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(c.CA) {
			return nil, errors.New("the CA contains no certificate in PEM form")
		}
	}
	return s, nil
}

func (s *s3) close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// do sends a signed request about a key, or about the bucket if key is empty. It returns only
// responses that report success.
func (s *s3) do(ctx context.Context, method, key string, query url.Values, header http.Header, body []byte) (*http.Response, error) {
	u := s.bucket
	if key != "" || u.Path == "" {
		u.Path += "/" + key
	}
	u.RawPath, u.RawQuery = escape(u.Path), strings.ReplaceAll(query.Encode(), "+", "%20")
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	if len(body) > 0 {
		req.Body, req.ContentLength = io.NopCloser(limited{ctx, bytes.NewReader(body)}), int64(len(body))
	}
	if method == http.MethodPut {
		// Buckets with Object Lock refuse uploads without a checksum, even empty ones. More providers
		// know Content-MD5 than the newer x-amz-checksum headers.
		digest := md5.Sum(body)
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(digest[:]))
	}
	if err := s.sign(req, body); err != nil {
		return nil, err
	}
	resp, err := s.send(req)
	if err != nil {
		return nil, s.nameProxy(err)
	}
	return resp, nil
}

func (s *s3) sign(req *http.Request, body []byte) error {
	sum := sha256.Sum256(body) // signed, so that the server refuses a body that was damaged on its way
	signer := sigv4.New(func(o *v4.SignerOptions) {
		o.DisableDoublePathEscape = true
		o.AddPayloadHashHeader = true
		o.HeaderRules = signedHeaders{}
	})
	return signer.SignRequest(&sigv4.SignRequestInput{Request: req, PayloadHash: sum[:], Credentials: s.credentials, Service: "s3", Region: s.region})
}

// signedHeaders adds Content-MD5 to the headers that the signer covers by default.
type signedHeaders struct{}

func (signedHeaders) IsSigned(name string) bool {
	return name == "host" || name == "content-md5" || strings.HasPrefix(name, "x-amz-")
}

// send makes one attempt at a request, and marks the errors after which another may succeed.
func (s *s3) send(req *http.Request) (*http.Response, error) {
	resp, err := s.transport.RoundTrip(req)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, fmt.Errorf("%w: check the endpoint, or give its CA", err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, fmt.Errorf("%s does not speak TLS: check the port, or use http://", req.URL.Host)
	case errors.Is(err, errProxyRefuses):
		return nil, err
	case err != nil:
		return nil, transient{err}
	case resp.StatusCode/100 == 2:
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, s.failure(resp)
}

// escape encodes a path as signatures require, which is stricter than net/url.
func escape(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}
