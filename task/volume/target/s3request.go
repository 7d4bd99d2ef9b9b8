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
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"
	v4 "github.com/aws/smithy-go/aws-http-auth/v4"
	"golang.org/x/net/http/httpproxy"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// s3 is a backup target in an S3 bucket. It needs only five kinds of requests, so it uses just the AWS
// request signer. A full client (minio-go) added 1.5 MB to the binary and 380 KB of allocations to the start
// of every command.
type s3 struct {
	bucket      url.URL
	prefix      string
	region      string
	credentials credentials.Credentials
	transport   *http.Transport // not an http.Client, which would follow redirects to hosts that the user did not specify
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

// do sends a signed request for an object key, or for the bucket if key is empty. It returns an error for any
// unsuccessful response.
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
	if method == http.MethodPut || method == http.MethodPost {
		// DeleteObjects requires a checksum, and buckets with Object Lock refuse uploads without one, even empty
		// uploads. More providers support Content-MD5 than the newer x-amz-checksum headers.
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
	sum := sha256.Sum256(body) // the hash is signed, so that the server refuses a body that was corrupted in transit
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

// send makes one attempt at a request, and marks errors that are worth retrying as transient.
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

// escape encodes a path as S3 signatures require, which is stricter than net/url.
func escape(path string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(path))
}

// errProxyRefuses means that the proxy does not allow the connection, so retrying is useless.
var errProxyRefuses = errors.New("the proxy refuses the connection")

// useProxy applies HTTPS_PROXY, HTTP_PROXY and NO_PROXY of this process to the bucket's URL.
func (s *s3) useProxy() error {
	proxy, err := httpproxy.FromEnvironment().ProxyFunc()(&s.bucket)
	if err != nil || proxy == nil {
		return err
	}
	s.proxyHost = proxy.Host
	s.transport.Proxy = http.ProxyURL(proxy)
	s.transport.OnProxyConnectResponse = checkTunnel
	return nil
}

func checkTunnel(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusProxyAuthRequired {
		return fmt.Errorf("%w with %d %s", errProxyRefuses, resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
}

// nameProxy adds the proxy's host to an error that the proxy may have caused. The proxy is set in the
// daemon's environment, which the user of a command cannot see. Only the host is added, because the proxy's
// URL may contain a password.
func (s *s3) nameProxy(err error) error {
	if s.proxyHost == "" {
		return err
	}
	if answer, ok := errors.AsType[*s3Error](err); ok && answer.Code != "" {
		return err // only the S3 server itself sends an error code
	}
	return fmt.Errorf("%w (through proxy %s; to bypass it, add %s to NO_PROXY on the node)", err, s.proxyHost, s.bucket.Hostname())
}

// bucketURL returns the URL of a bucket, which has the bucket's name in its host or in its path.
func bucketURL(c Config, bucket, region string) (url.URL, error) {
	endpoint := cmp.Or(c.S3Endpoint, "s3."+region+".amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || strings.TrimSuffix(endpoint, "/") != u.Scheme+"://"+u.Host {
		return url.URL{}, errors.New("invalid endpoint: use https://host or https://host:port, without credentials or a path")
	}
	var inHost bool
	switch c.S3Addressing {
	case "":
		// The wildcard certificates of providers do not cover bucket names with dots.
		inHost = (c.S3Endpoint == "" || refusesPathStyle(u.Hostname())) && !strings.Contains(bucket, ".")
	case api.S3PathStyle:
	case api.S3VirtualHosted:
		if net.ParseIP(u.Hostname()) != nil {
			return url.URL{}, fmt.Errorf("--s3-addressing virtual needs an endpoint with a domain, but %s is an IP address", u.Hostname())
		}
		inHost = true
	default:
		return url.URL{}, fmt.Errorf("invalid --s3-addressing %q: use auto, path or virtual", c.S3Addressing)
	}
	if inHost {
		return url.URL{Scheme: u.Scheme, Host: bucket + "." + u.Host}, nil
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/" + bucket}, nil
}

// refusesPathStyle reports whether a host belongs to a provider that requires the bucket in the host name.
func refusesPathStyle(host string) bool {
	domains := []string{
		".aliyuncs.com",      // Alibaba Cloud OSS
		".myqcloud.com",      // Tencent Cloud COS
		".myhuaweicloud.com", // Huawei Cloud OBS
		".volces.com",        // Volcengine TOS
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return slices.ContainsFunc(domains, func(domain string) bool { return strings.HasSuffix(host, domain) })
}
