# Load tests across three sites. docs/internals/measuring.md says what each shows. ARGS adds flags.
THREE_SITES = $(LOADTEST) --sites a,b,c --rtt 20ms,80ms,80ms --prefer a,b --repos 200 --nodes $(or $(NODES),3)
SITE_LOSSES := sites-loss-3-kill sites-loss-3-cut sites-loss-6-kill sites-loss-6-cut

.PHONY: sites-latency sites-throughput sites-loss $(SITE_LOSSES) sites-lossy sites-links sites-narrow sites-short
sites-latency: ## Measure each repository's median receipt in the preferred one of three sites; RATE=3000, NODES=3
	$(THREE_SITES) --rate $(or $(RATE),3000) --duration 20s $(ARGS)

sites-throughput: ## Compare the throughput of three sites at 1 KiB with and without their links' delay
	$(THREE_SITES) --repos 1000 --baseline --window 16384 --warmup 4s --duration 10s $(ARGS)

sites-loss: ## Lose each of three sites TIMES=20 times, by kill and by cut, on three nodes and on six; the four tests run side by side
	@$(LOADTEST) --help >/dev/null # compiles once for all
	@$(MAKE) --no-print-directory --keep-going --jobs 4 $(SITE_LOSSES)

# times= decides how long the load lasts. --duration spaces the progress lines.
$(SITE_LOSSES): sites-loss-%:
	@set -o pipefail; $(THREE_SITES) --nodes $(word 1,$(subst -, ,$*)) --rate $(or $(RATE),100) --duration $$((30 * $(or $(TIMES),20)))s \
		--fault site:every=6s,for=5s,by=$(word 2,$(subst -, ,$*)),times=$(or $(TIMES),20) $(ARGS) 2>&1 | sed -u 's/^/$*: /'

sites-lossy: ## Check that links with 150 ms and 1 % loss cause no election in DURATION=10m
	$(THREE_SITES) --rtt 150ms --loss 1% --rate $(or $(RATE),200) --duration $(or $(DURATION),10m) $(ARGS)

sites-links: ## Cut each link of three sites in both directions and in one, and let it flap, TIMES=1 times
	$(THREE_SITES) --rate $(or $(RATE),200) --duration 60s --fault $(call link_fault,way=both),$(call link_fault,way=one),$(call link_fault,flap=700ms) $(ARGS)

link_fault = link:every=10s,for=8s,$(1),times=$(or $(TIMES),1)

sites-narrow: ## Send more than the 20 Mbit/s that reach the third site; measure receipts, memory and its catch-up
	$(THREE_SITES) --bandwidth 0,20Mbit,20Mbit --rate $(or $(RATE),4000) --duration $(or $(DURATION),60s) --drain 5m $(ARGS)

sites-short: ## Cut off the preferred site, kill another, and cut a link one way, in about a minute
	go run ./loadtest --sites a,b,c --rtt 20ms,80ms,80ms --prefer a,b --repos 50 --rate 200 --warmup 1s --duration 8s --drain 2m --resend 0.05 \
		--fault site:every=4s,for=3s,by=kill,only=b,times=1,link:every=5s,for=3s,way=one,only=a-c,times=1,site:every=8s,for=4s,by=cut,only=a,times=1 $(ARGS)
