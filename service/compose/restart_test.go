package compose

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestComposeServersRestartAfterAnyExit(t *testing.T) {
	for fields, want := range map[string]swarm.RestartPolicyCondition{
		"ports: ['80:80']":                                        "any",
		"healthcheck: {test: 'true'}":                             "on-failure",
		"labels: {shoal.http: a.test}":                            "any",
		"labels: {traefik.http.routers.a.rule: 'Host(`a.test`)'}": "any",
		"labels: {traefik.enable: 'false'}":                       "on-failure",
		"healthcheck: {test: 'true', disable: true}":              "on-failure",
		"healthcheck: {test: [NONE]}":                             "on-failure",
		"ports: ['80:80'], restart: on-failure":                   "on-failure",
		"ports: ['80:80'], restart: 'no'":                         "none",
	} {
		wantEqual(t, fields, asCompose(t, webWith(fields)).service("web").Spec.TaskTemplate.RestartPolicy.Condition, want)
	}
}
