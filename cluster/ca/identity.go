package ca

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strconv"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Role is a node's role as recorded in its certificate. The values are the same as in Docker Swarm.
type Role string

const (
	RoleManager Role = "swarm-manager"
	RoleWorker  Role = "swarm-worker"
)

// Identity is the content of a node certificate.
type Identity struct {
	NodeID    string
	Role      Role
	ClusterID string
	// Since is the last index of the managers' raft log at the time the certificate was issued. Only a
	// manager whose own log extends beyond that index can know whether the node has been removed or demoted
	// since then.
	Since uint64
}

func (id Identity) subject() pkix.Name {
	n := pkix.Name{
		CommonName:         id.NodeID,
		OrganizationalUnit: []string{string(id.Role)},
		Organization:       []string{id.ClusterID},
	}
	if id.Since > 0 {
		n.SerialNumber = strconv.FormatUint(id.Since, 10)
	}
	return n
}

func (id Identity) validate() error {
	if id.NodeID == "" || id.ClusterID == "" {
		return fmt.Errorf("an identity needs a node ID and a cluster ID: %w", errdefs.ErrInvalidArgument)
	}
	if id.Role != RoleManager && id.Role != RoleWorker {
		return fmt.Errorf("unknown node role %q: %w", id.Role, errdefs.ErrInvalidArgument)
	}
	return nil
}

// CertificateIdentity returns the node identity in a certificate, without checking the signature. It rejects
// certificates with repeated subject fields, because two parsers that pick different values would see
// different roles.
func CertificateIdentity(cert *x509.Certificate) (Identity, error) {
	s := cert.Subject
	if len(s.OrganizationalUnit) != 1 || len(s.Organization) != 1 {
		return Identity{}, fmt.Errorf("certificate of %q is not a node certificate: %w", s.CommonName, errdefs.ErrUnauthenticated)
	}
	id := Identity{NodeID: s.CommonName, Role: Role(s.OrganizationalUnit[0]), ClusterID: s.Organization[0]}
	err := id.validate()
	if err == nil && s.SerialNumber != "" {
		id.Since, err = strconv.ParseUint(s.SerialNumber, 10, 64)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("certificate of %q is not a node certificate: %w", s.CommonName, errdefs.ErrUnauthenticated)
	}
	return id, nil
}

// ErrNoCertificate means that the peer presented no certificate. That is legitimate only for a node that is
// joining or whose certificate has expired.
var ErrNoCertificate = fmt.Errorf("no client certificate: %w", errdefs.ErrUnauthenticated)

// PeerIdentity returns the identity of the peer of an incoming connection. It
// requires a chain that crypto/tls has verified, so it is safe even if a listener's
// configuration requests certificates without verifying them.
func PeerIdentity(cs *tls.ConnectionState) (Identity, error) {
	if cs == nil || len(cs.PeerCertificates) == 0 {
		return Identity{}, ErrNoCertificate
	}
	if len(cs.VerifiedChains) == 0 {
		return Identity{}, fmt.Errorf("client certificate was not verified: %w", errdefs.ErrUnauthenticated)
	}
	return CertificateIdentity(cs.PeerCertificates[0])
}

// Peer is the identity that the caller expects a server to have. An empty field matches any value.
type Peer struct {
	NodeID string
	Role   Role
}

// check compares an authenticated identity with the expected one.
func (p Peer) check(id Identity, clusterID string) error {
	switch {
	case id.ClusterID != clusterID:
		return fmt.Errorf("peer belongs to another cluster (%s): %w", id.ClusterID, errdefs.ErrPermissionDenied)
	case p.NodeID != "" && id.NodeID != p.NodeID:
		err := fmt.Errorf("peer is node %s, expected %s: %w", id.NodeID, p.NodeID, errdefs.ErrPermissionDenied)
		return api.WithCode(err, api.ReasonWrongNode)
	case p.Role != "" && id.Role != p.Role:
		return fmt.Errorf("peer is a %s, expected a %s: %w", id.Role, p.Role, errdefs.ErrPermissionDenied)
	}
	return nil
}

// errNoPeerCertificate should never occur, because a TLS server always presents a certificate.
var errNoPeerCertificate = errors.New("peer presented no certificate")
