package trust_test

import (
	"strings"
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access/trust"
)

func TestRuleForAPublicIssuerMustNameAnAccount(t *testing.T) {
	for issuer, c := range map[string]struct{ accepted, refused string }{
		"https://gitlab.com": {
			accepted: `job_project_path=acme/* job_project_id=20 job_namespace_id=72 job_namespace_path=acme groups_direct=acme groups_direct=acme/*
				source_project_path=acme/web source_namespace_id=72 project_path=acme/* namespace_id=72 user_id=42 email=ada@example.com sub=42
				sub=project_path:acme/* sub=job_project_path:acme/web:ref_type:branch:ref:main sub=job_project_id:20:*`,
			refused: `job_project_path=acme* job_namespace_id=7* groups_direct=* groups_direct=acme* ref=main ref_path=refs/heads/* environment=production job_id=1
				sub=* sub=4* sub=project_path* sub=project_path:* sub=project_path:acme* sub=job_project_id:2* sub=ref:main`,
		},
		"https://token.actions.githubusercontent.com": {
			accepted: `repository=acme/* sub=repo:acme/* sub=repo:acme@65/api@74:* sub=repository_owner_id:65:* sub=repository_owner:acme:repository_visibility:private`,
			refused:  `actor=ada sub=repo:acme* sub=repository_owner_id:65* sub=environment:production sub=job_workflow_ref:acme/ci/* sub=acme/*`,
		},
		"https://accounts.google.com": {accepted: `hd=example.com sub=1076915`, refused: `sub=1* email=ada* name=Ada`},
	} {
		for want, claims := range map[bool]string{true: c.accepted, false: c.refused} {
			for claim := range strings.FieldsSeq(claims) {
				name, value, _ := strings.Cut(claim, "=")
				_, err := trust.Normal(&waystationv1.Trust{Audiences: []string{"w"}, Claims: []*waystationv1.ClaimMatch{{Name: name, Values: []string{value}}}}, issuer)
				if (err == nil) != want {
					t.Errorf("%s with %s: %v", issuer, claim, err)
				}
			}
		}
	}
}
