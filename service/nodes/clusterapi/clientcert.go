package clusterapi

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// defaultClientValidity is the default lifetime of an API client certificate. It is the same as for a
	// node certificate.
	defaultClientValidity = ca.DefaultNodeValidity
	minClientValidity     = time.Minute
	maxClientValidity     = 10 * 365 * 24 * time.Hour
	// apiValidity is the lifetime of the API server's own certificate. The daemon
	// requests a new one when it needs it.
	apiValidity = 24 * time.Hour
)

// ClientCertificate holds the certificates that an API client needs in addition to its private key.
type ClientCertificate struct {
	Cert    []byte // PEM
	Roots   []byte // PEM: the roots that the client should trust
	Name    string
	Expires time.Time
}

// SignClient issues a certificate that lets the holder of a key use the API over the network. The client's
// permissions are stored as a token, which can be removed to revoke access.
func SignClient(ctx context.Context, c *control.Control, request []byte, rights api.TokenRequest) (*ClientCertificate, error) {
	name, validity := rights.Name, rights.Expiry
	switch {
	case name == "" || len(name) > 64 || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r > '~' }):
		return nil, control.Invalid("invalid client name %q: must be 1 to 64 printable ASCII characters", name)
	case validity == 0:
		validity = defaultClientValidity
	case validity < minClientValidity || validity > maxClientValidity:
		return nil, control.Invalid("expiry %s: must be between %s and %s", validity, minClientValidity, maxClientValidity)
	}
	cl := c.View().Cluster()
	if cl == nil {
		return nil, control.ErrNoCluster
	}
	root, suffix, err := issuer(cl)
	if err != nil {
		return nil, err
	}
	now := c.Now()
	t := &api.Token{
		Meta: api.Meta{ID: api.NewID()}, Certificate: true, Role: cmp.Or(rights.Role, access.Admin), Stacks: rights.Stacks, Allow: rights.Allow,
		Expires: now.Add(validity).UTC().Truncate(time.Second),
	}
	t.Name = name
	if nameTaken(c, name) {
		// Several clients may have the same name, so append part of the ID to make the token name unique.
		t.Name = name + "-" + t.ID[:shownID]
	}
	if err := checkRights(c, t); err != nil {
		return nil, err
	}
	cert, err := root.SignClient(request, ca.Client{Name: name, Token: t.ID}, cl.ID, validity, now)
	if err != nil {
		return nil, err
	}
	if err := putToken(ctx, c, t); err != nil {
		return nil, err
	}
	return &ClientCertificate{
		Cert: slices.Concat(cert, suffix), Roots: cl.Trust().Roots, Name: t.Name, Expires: now.Add(validity).UTC(),
	}, nil
}

// shownID is the number of ID characters that are appended to a name to distinguish clients with the same name.
const shownID = 6

func nameTaken(c *control.Control, name string) bool {
	_, taken := c.View().Tokens.One(store.ByName, name)
	return taken
}

// UnknownCertificateError means that the cluster signed a client's certificate, but this manager does not
// have the token that belongs to the certificate. The token was either removed or created only a moment ago.
type UnknownCertificateError struct{ Name string }

func (e *UnknownCertificateError) Error() string {
	return "the certificate of " + e.Name + " was removed"
}

func (e *UnknownCertificateError) Unwrap() error { return errdefs.ErrUnauthenticated }

// VerifyClient returns the client that a certificate chain belongs to. It verifies the chain against the root
// CAs that the cluster currently trusts. Certificates from before a root CA rotation are rejected, and so are
// certificates whose token was removed.
func VerifyClient(c *control.Control, chain []*x509.Certificate) (access.Caller, error) {
	v := c.View()
	cl := v.Cluster()
	if cl == nil {
		return access.Caller{}, control.ErrNoCluster
	}
	client, err := ca.VerifyClient(chain, cl.Trust().Roots, cl.ID, c.Now())
	if err != nil {
		return access.Caller{}, err
	}
	caller := access.Caller{Means: access.Certificate, ID: client.Token, Name: client.Name}
	if client.Token != "" {
		if _, ok := v.Tokens.Get(client.Token); !ok {
			return access.Caller{}, &UnknownCertificateError{Name: client.Name}
		}
	}
	return caller, nil
}

// APICertificate issues the certificate that a manager's API shows to its clients.
func APICertificate(c *control.Control, key crypto.Signer, nodeID string, names []string, addrs []net.IP) (*tls.Certificate, error) {
	cl := c.View().Cluster()
	if cl == nil {
		return nil, control.ErrNoCluster
	}
	root, suffix, err := issuer(cl)
	if err != nil {
		return nil, err
	}
	cert, err := root.ServerCertificate(key, nodeID, cl.ID, names, addrs, apiValidity, c.Now())
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(suffix); block != nil; block, rest = pem.Decode(rest) {
		cert.Certificate = append(cert.Certificate, block.Bytes)
	}
	// Include the root certificate, because clients that use a token know only its digest; see access.Secret.
	cert.Certificate = append(cert.Certificate, root.Cert.Raw)
	return cert, nil
}

// APICertificateGood reports whether a certificate from APICertificate is still usable.
func APICertificateGood(c *control.Control, cert *tls.Certificate) bool {
	cl := c.View().Cluster()
	if cl == nil || cert == nil || cert.Leaf.NotAfter.Before(c.Now().Add(apiValidity/2)) {
		return false
	}
	root, err := ca.ParseCertificates(cl.Trust().Issuer)
	return err == nil && cert.Leaf.CheckSignatureFrom(root[0]) == nil
}

// issuer returns the root CA that currently signs certificates. During a root CA rotation, it also returns
// the intermediate certificate to append to each new certificate.
func issuer(cl *api.Cluster) (root *ca.Root, suffix []byte, err error) {
	signer := api.RootCA{Cert: cl.RootCA.Cert, Key: cl.RootCA.Key}
	if r := cl.RootCA.Rotation; r != nil && r.Stage == api.RotationIssue {
		signer, suffix = api.RootCA{Cert: r.Cert, Key: r.Key}, r.CrossSigned
	}
	if root, err = ca.ParseRoot(signer.Cert, signer.Key.Reveal()); err != nil {
		return nil, nil, fmt.Errorf("read the cluster's root CA: %w", err)
	}
	return root, suffix, nil
}
