package console

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

func tokenActions() map[string]action {
	return map[string]action{
		"create-token": {
			needs: "create token", label: "Create token", command: "token create --role {role} {name}", run: createToken,
			style: primary, showsResult: true,
		},
		"rotate-token": {
			needs: "update token", label: "Rotate", command: "token rotate {name}", run: rotateToken, showsResult: true,
			title: "Rotate the token {name}?",
			ask:   "The token gets a new secret, and its expiry is reset. Programs and browsers with the old secret lose access.",
			plan: asksFor(input{
				Name: "keep-old", Label: "Keep the old secret valid for", Hint: "Such as 24h. Leave it empty to revoke the old secret now.",
			}),
		},
		"token-privileges": {
			needs: "update token", label: "Privileges", command: "token update {name}", run: changeTokenPrivileges,
			title: "Change the privileges of {name}?", ask: "These are the privileges that the token may give to services.",
			plan: asksFor(
				input{Name: "allow-add", Label: "Add (--allow-add)", Hint: "Separated by commas, such as bind:/srv/data."},
				input{Name: "allow-rm", Label: "Remove (--allow-rm)"},
			),
		},
		"remove-token": {
			needs: "remove token", label: "Remove", command: "token rm {name}", run: removeToken, style: danger,
			title: "Remove the token {name}?",
			ask:   "Everybody who uses it loses access at once. Webhooks and git deployments that were set up with it stop working.",
		},
	}
}

func createToken(ctx context.Context, o *operation) error {
	ttl, err := o.durationField("ttl")
	if err != nil {
		return err
	}
	return o.showToken(o.Cluster.CreateToken(ctx, api.TokenRequest{
		Name: o.field("name"), Role: o.field("role"), Stacks: o.listField("stacks"), Allow: o.listField("allow"), Expiry: ttl,
	}))
}

func rotateToken(ctx context.Context, o *operation) error {
	keep, err := o.durationField("keep-old")
	if err != nil {
		return err
	}
	return o.showToken(o.Cluster.RotateToken(ctx, o.field("name"), endpoint.RotateTokenParams{KeepOld: keep.String()}))
}

func (o *operation) showToken(made api.TokenSecret, err error) error {
	expiry := "never expires"
	if !made.Expires.IsZero() {
		expiry = "is valid until " + made.Expires.UTC().Format(time.DateTime) + " UTC"
	}
	o.secret = made.Secret
	return o.report("Token "+o.field("name")+" "+expiry+".\nUse it on the login page, in SHOAL_TOKEN, or with \"shoal login\".", err)
}

func changeTokenPrivileges(ctx context.Context, o *operation) error {
	change := api.TokenChange{AddAllow: o.listField("allow-add"), RemoveAllow: o.listField("allow-rm")}
	return o.report(o.field("name"), o.Cluster.UpdateToken(ctx, o.field("name"), change))
}

func removeToken(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemoveToken(ctx, o.field("name")))
}
