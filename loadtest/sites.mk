# The loss of whole sites under load: see docs/internals/measuring.md. ARGS adds flags.
LOADTEST    = go run -pgo=$(PROFILE) ./loadtest
THREE_SITES = $(LOADTEST) --sites a,b,c --rtt 20ms,80ms,80ms --prefer a,b --repos 200 --nodes $(or $(NODES),3)
SITE_LOSSES := sites-loss-3-kill sites-loss-3-cut sites-loss-6-kill sites-loss-6-cut

.PHONY: sites-loss $(SITE_LOSSES)
sites-loss: ## Lose each of three sites TIMES=20 times, by kill and by cut, on three nodes and on six; the four tests run side by side
	@$(LOADTEST) --help >/dev/null # compiles once for all
	@$(MAKE) --no-print-directory --keep-going --jobs 4 $(SITE_LOSSES)

# times= decides how long the load lasts. --duration spaces the progress lines.
$(SITE_LOSSES): sites-loss-%:
	@set -o pipefail; $(THREE_SITES) --nodes $(word 1,$(subst -, ,$*)) --rate $(or $(RATE),100) --duration $$((30 * $(or $(TIMES),20)))s \
		--fault site:every=6s,for=5s,by=$(word 2,$(subst -, ,$*)),times=$(or $(TIMES),20) $(ARGS) 2>&1 | sed -u 's/^/$*: /'
