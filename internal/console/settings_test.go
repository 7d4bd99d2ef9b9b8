package console

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const settingsPath = "services/shop_web/settings"

func TestSettingsShowTheirPlanFirst(t *testing.T) {
	for _, c := range []struct{ action, form, plan, sent string }{
		{"image", "image=web:2", "<ins>web:2", `"Image":"web:2"`},
		{"replicas", "replicas=0", "All tasks of the service stop", `"Replicas":0`},
		{"autoscaling", "shoal.autoscale=2-4", "changes in place", `"shoal.autoscale":"2-4"`},
		{"domains", "shoal.http=a.example.com", "shoal.http=a.example.com", `"shoal.http":"a.example.com"`},
		{"resources", "limit-cpu=0.1&limit-memory=64M", "--limit-memory 64M", `"NanoCPUs":100000000,"MemoryBytes":67108864`},
		{"variables", "value.1=other&remove=MODE", "<del>" + maskedValue, `["DB_PASSWORD=other","TEXT=a\nb","BARE"]`},
		{
			"variables", "value.0=&value.1=&value.2=a%0D%0Ab&value.3=&add=NEW=it's", `--env-add 'NEW=it'\''s'`,
			`["MODE=","DB_PASSWORD=hunter2","TEXT=a\nb","BARE","NEW=it's"]`,
		},
	} {
		f := newShopFixture(t)
		forms := f.open(settingsPath, "", "do/set-"+c.action)
		plan := f.open("do/set-"+c.action, hiddenFields(forms)+"&"+c.form, c.plan, "The next commit will overwrite")
		if len(f.writes) > 0 || strings.Contains(forms+plan, "hunter2") {
			t.Errorf("%s: a page shows the password, or the plan has sent %v", c.form, f.writes)
		}
		f.open("do/set-"+c.action, hiddenFields(plan), "has started")
		if sent := f.writes["/services/shop_web/update"]; !strings.Contains(sent, c.sent) {
			t.Errorf("%s: sent %s, want %s", c.form, sent, c.sent)
		}
	}
}

func TestRejectedSettingsChangeNothing(t *testing.T) {
	f := newShopFixture(t)
	base := hiddenFields(f.open(settingsPath, "")) + "&"
	f.open("do/set-image", base+"image=Not+valid", `invalid image "Not valid"`)
	f.open("do/set-replicas", base+"replicas=-1", `invalid replicas "-1"`)
	f.open("do/set-resources", base+"limit-cpu=NaN", `invalid CPU limit "NaN"`)
	f.open("do/set-resources", base+"reserve-memory=lots", `invalid Reserved memory "lots"`)
	f.open("do/set-variables", base+"add=A=1%0Aword", "line 2")
	f.open("do/set-resources", base, "Nothing would change")

	plan := f.open("do/set-image", base+"image=web:2")
	f.answers["/shoal/preview"] = []api.Preview{{Refused: "over the quota"}}
	f.open("do/set-replicas", base+"replicas=9", "Nothing was changed", "over the quota")
	f.web.Spec.Labels["changed"] = "by another user"
	f.open("do/set-image", hiddenFields(plan), "changed in the meantime")

	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service"}}
	f.open("do/set-image", base+"image=web:2", "does not have the permission")
	if page := f.open(settingsPath, "", " disabled>"); strings.Contains(page, "Review change") || len(f.writes) > 0 {
		t.Errorf("a viewer gets buttons, or the console has sent %v", f.writes)
	}
}

func TestRemovingTheLastDomain(t *testing.T) {
	f := newShopFixture(t)
	f.web.Spec.Labels["shoal.http"], f.web.Spec.Labels["shoal.http.tls"] = "a.example.com", "off"
	f.open("do/set-domains", hiddenFields(f.open(settingsPath, "")), "update --label-rm shoal.http --label-rm shoal.http.tls shop_web")
}

func TestSettingsMaskCredentialsInURLs(t *testing.T) {
	for variable, want := range map[string]bool{
		"DATABASE_URL=postgres://app:ab/cd@db/app": true,
		"REPOSITORY=https://abcd@example.com/app":  true,
		"CHAT_WEBHOOK=https://example.com/abcd":    true,
		"AUTHORIZATION=Bearer abcd":                true,
		"SITE=https://example.com:8443/app":        false,
	} {
		if got := variableFields([]string{variable})[0]; got.Masked != want {
			t.Errorf("%s: got %+v", variable, got)
		}
	}
}
