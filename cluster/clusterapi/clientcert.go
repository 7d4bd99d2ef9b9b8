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

	"shoal/cluster/ca"
	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
)

const (
	// defaultClientValidity is the default lifetime of an API client's certificate: that
	// of a node's.
	defaultClientValidity = ca.DefaultNodeValidity
	minClientValidity     = time.Minute
	maxClientValidity     = 10 * 365 * 24 * time.Hour
	// apiValidity is the lifetime of the API server's own certificate. The daemon
	// requests a new one when it needs it.
	apiValidity = 24 * time.Hour
)

// ClientCertificate is what an API client needs besides its key.
type ClientCertificate struct {
	Cert    []byte // PEM
	Roots   []byte // PEM: the roots that the client should trust
	Name    string
	Expires time.Time
}

// SignClient issues a certificate that lets the holder of a key use the API over the
// network. What the client may do is stored as a token, which can be removed.
func SignClient(ctx context.Context, c *control.Control, request []byte, rights api.TokenRequest) (*ClientCertificate, error) {
	name, validity := rights.Name, rights.Expiry
	switch {
	case name == "" || len(name) > 64 || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r > '~' }):
		return nil, control.Invalid("name of the client %q: must be 1 to 64 plain letters", name)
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
	if t.Name = name; nameTaken(c, name) {
		t.Name = name + "-" + t.ID[:shownID] // any number of clients may have the name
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

// shownID is how many characters of an ID tell clients of the same name apart.
const shownID = 6

func nameTaken(c *control.Control, name string) bool {
	_, taken := c.View().Tokens.One(store.ByName, name)
	return taken
}

// UnknownCertificateError means that the cluster has signed a client's certificate, but this manager does not have
// its token. The token was removed, or it was created a moment ago.
type UnknownCertificateError struct{ Name string }

func (e *UnknownCertificateError) Error() string {
	return "the certificate of " + e.Name + " was removed"
}

func (e *UnknownCertificateError) Unwrap() error { return errdefs.ErrUnauthenticated }

// VerifyClient returns the client that the certificates belong to. It verifies them with the roots
// that the cluster currently trusts: those from before a rotation of the root are rejected, and so
// is a certificate whose token was removed.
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
	// Clients with a token know the root by its digest only; see access.Secret.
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

// issuer returns the root that currently signs, and the intermediate certificate to
// append while the root is being rotated.
func issuer(cl *api.Cluster) (root *ca.Root, suffix []byte, err error) {
	signer := api.RootCA{Cert: cl.RootCA.Cert, Key: cl.RootCA.Key}
	if r := cl.RootCA.Rotation; r != nil && r.Stage == api.RotationIssue {
		signer, suffix = api.RootCA{Cert: r.Cert, Key: r.Key}, r.CrossSigned
	}
	if root, err = ca.ParseRoot(signer.Cert, signer.Key.Reveal()); err != nil {
		return nil, nil, fmt.Errorf("read the cluster's root: %w", err)
	}
	return root, suffix, nil
}
