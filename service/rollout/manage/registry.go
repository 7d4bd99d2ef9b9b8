package manage

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// RegistryChecker asks a registry whether it accepts credentials. Docker's client implements it.
type RegistryChecker interface {
	RegistryLogin(context.Context, registry.AuthConfig) (registry.AuthenticateOKBody, error)
}

// VerifyLogin checks credentials with their registry, and returns the login to store. A registry can replace the
// password with a token.
func VerifyLogin(ctx context.Context, engine RegistryChecker, login endpoint.RegistryLogin) (endpoint.RegistryLogin, error) {
	auth := registry.AuthConfig{Username: login.Username, Password: login.Password.Reveal(), ServerAddress: login.Host}
	if api.RegistryHost(login.Host) == "docker.io" {
		auth.ServerAddress = "https://index.docker.io/v1/"
	}
	answer, err := engine.RegistryLogin(ctx, auth)
	if err != nil {
		return login, fmt.Errorf("the credentials were not stored because they could not be verified "+
			"(use --no-check to skip verification): %w", err)
	}
	if answer.IdentityToken != "" {
		login.Password, login.IdentityToken = secret.Value{}, secret.New(answer.IdentityToken)
	}
	return login, nil
}
