# These example tokens are public. Create your own with:
#   runtime token --scope acme/ann --into tokens.yaml
- {sha256: 9eb004561fe301f0888413874d53814963839007b6fbff47fd5de3970fef13f5, tenant: acme, principal: ann}                    # psych_example_ann
- {sha256: c2292c909740e3683a5a925883169947865603573e9085d29a336d1c3ee5a15d, tenant: acme, principal: cho, roles: [approver]} # psych_example_cho
