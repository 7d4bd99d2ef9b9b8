package access

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// ClientCertCommand returns the "shoal client-cert" command.
func ClientCertCommand() command.Spec {
	return command.Spec{
		Name: "client-cert", Usage: "Create a client certificate for remote access to the API", Arity: command.None, Run: runClientCert,
		Flags: append(permissionFlags(),
			flags.Duration("expiry", "Validity period of the certificate (s|m|h)").WithDefault("2160h0m0s"),
			flags.Text("name", "", "Name that identifies the certificate's holder in daemon logs").WithDefault("USER@HOST"),
			flags.Text("out", "o", "Directory to write "+login.CAFile+", "+login.CertFile+" and "+login.KeyFile+" to").WithDefault(`"shoal-client"`),
		),
		Examples: clientCertExamples,
	}
}

func runClientCert(ctx context.Context, cli *command.CLI, in command.Input) error {
	dir := in.Text("out")
	if dir == "" {
		dir = "shoal-client"
	}
	dir, err := filepath.Abs(dir) // The example commands printed below need an absolute path.
	if err != nil {
		return err
	}
	for _, name := range []string{login.CAFile, login.CertFile, login.KeyFile} {
		if _, err := os.Lstat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s already exists: remove it, or choose another directory with --out", filepath.Join(dir, name))
		}
	}
	request, key, err := certRequest()
	if err != nil {
		return err
	}
	req := api.ClientCertRequest{Request: string(request), Name: in.Text("name"), Expiry: flags.Get[time.Duration](in.Set, "expiry")}
	req.Role, req.Stacks, req.Allow = in.Text("role"), in.List("stack"), in.List("allow")
	if req.Name == "" {
		req.Name = whoami()
	}
	cert, err := cli.Cluster().CreateClientCert(ctx, req)
	if err != nil {
		return err
	}
	addr, err := cli.APIAddr(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		data []byte
		mode os.FileMode
	}{{login.KeyFile, key, 0o600}, {login.CAFile, []byte(cert.CA), 0o644}, {login.CertFile, []byte(cert.Cert), 0o644}} {
		if err := os.WriteFile(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return err
		}
	}
	return showClientCert(cli, dir, req, cert, addr)
}

func showClientCert(cli *command.CLI, dir string, req api.ClientCertRequest, cert api.ClientCert, addr string) error {
	var p format.Page
	p.Line("Wrote %s, %s and %s to %s, valid until %s.", login.CAFile, login.CertFile, login.KeyFile, dir, cert.Expires.Format(time.RFC3339))
	switch {
	case req.Role == "":
		p.Line("Anyone who has these files has full (root) access to the cluster.")
	default:
		p.Line("Anyone who has these files has the role %s. To revoke the certificate, run \"shoal token rm %s\".", req.Role, cert.Name)
	}
	p.Line("")
	addr = command.ManagerAddr(&p, addr)
	p.Line("To use the cluster with docker:")
	p.Line("")
	p.Line(
		`    docker context create shoal --docker "host=%s,ca=%s,cert=%s,key=%s"`,
		addr,
		filepath.Join(dir, login.CAFile),
		filepath.Join(dir, login.CertFile),
		filepath.Join(dir, login.KeyFile),
	)
	p.Line("    docker --context shoal node ls")
	p.Line("")
	p.Line("To use the cluster with shoal:")
	p.Line("")
	p.Line("    SHOAL_CERT_PATH=%s shoal --host %s node ls", dir, addr)
	return p.Flush(cli.Out)
}

// certRequest creates a key, which never leaves this machine, and a certificate request for it.
func certRequest() (request, keyPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, nil, err
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), nil
}

// whoami returns USER@HOST, with "unknown" for a part that cannot be determined.
func whoami() string {
	name, host := "unknown", "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if h, err := os.Hostname(); err == nil {
		host = h
	}
	return name + "@" + host
}
