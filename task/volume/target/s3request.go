package target

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
}

func newS3(c Config, at Location, dialer stallDialer) (*s3, error) {
	if c.S3AccessKey == "" || c.S3SecretKey == "" {
		return nil, errors.New("no credentials: give an access key and a secret key")
	}
	s := &s3{
		prefix:      at.Path,
		region:      cmp.Or(c.S3Region, "us-east-1"),
		credentials: credentials.Credentials{AccessKeyID: c.S3AccessKey, SecretAccessKey: c.S3SecretKey, SessionToken: c.S3SessionToken},
		transport:   &http.Transport{DialContext: dialer.dial, TLSClientConfig: &tls.Config{}, MaxIdleConnsPerHost: 8, DisableCompression: true},
	}
	if escape(s.region) != s.region || strings.Contains(s.region, "/") {
		return nil, fmt.Errorf("invalid region %q: use a name such as eu-central-1", s.region)
	}
	endpoint := cmp.Or(c.S3Endpoint, "s3."+s.region+".amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host {
		return nil, errors.New("invalid endpoint: use https://host or https://host:port, without credentials or a path")
	}
	s.bucket = url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/" + at.Host}
	// AWS prefers the bucket in the host's name, but its certificate does not cover names with dots.
	if c.S3Endpoint == "" && !strings.Contains(at.Host, ".") {
		s.bucket.Host, s.bucket.Path = at.Host+"."+u.Host, ""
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
	sum := sha256.Sum256(body) // signed, so that the server refuses a body that was damaged on its way
	signer := sigv4.New(func(o *v4.SignerOptions) { o.DisableDoublePathEscape, o.AddPayloadHashHeader = true, true })
	err = signer.SignRequest(&sigv4.SignRequestInput{Request: req, PayloadHash: sum[:], Credentials: s.credentials, Service: "s3", Region: s.region})
	if err != nil {
		return nil, err
	}
	resp, err := s.transport.RoundTrip(req)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, fmt.Errorf("%w: check the endpoint, or give its CA", err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, fmt.Errorf("%s does not speak TLS: check the port, or use http://", u.Host)
	case err != nil:
		return nil, transient{err}
	case resp.StatusCode/100 == 2:
		return resp, nil
	}
	defer resp.Body.Close()
	e := &s3Error{status: resp.StatusCode, Region: resp.Header.Get("X-Amz-Bucket-Region")}
	_ = xml.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(e) // without a body, the status remains
	if e.Region == s.region {
		e.Region = ""
	}
	switch e.status {
	case 408, 429, 500, 502, 503, 504:
		return nil, transient{e}
	}
	if e.Code == "RequestTimeout" {
		return nil, transient{e}
	}
	return nil, e
}

// escape encodes a path as signatures require, which is stricter than net/url.
func escape(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

// s3Error is a response that reports a failure.
type s3Error struct {
	status        int
	Code, Message string
	Region        string // of the bucket, if it is another than the configured one
}

func (e *s3Error) Is(err error) bool { return err == fs.ErrNotExist && e.Code == "NoSuchKey" }

func (e *s3Error) Error() string {
	switch {
	case e.Region != "":
		return fmt.Sprintf("the bucket is in region %.40q: give that region", e.Region)
	case e.Code == "NoSuchBucket":
		return "the bucket does not exist: create it"
	case e.Code == "InvalidAccessKeyId", e.Code == "SignatureDoesNotMatch":
		return "the server refuses the credentials (" + e.Code + "): check the access key and the secret key"
	case e.Code == "RequestTimeTooSkewed":
		return "the server refuses this node's time: set the clock"
	case e.Code == "":
		return fmt.Sprintf("the server answers %d %s", e.status, http.StatusText(e.status))
	}
	return fmt.Sprintf("the server answers %.40q: %.200q", e.Code, e.Message)
}
