package actors

import "testing"

func TestShare(t *testing.T) {
	const usual = 512 << 10
	for _, x := range []struct {
		name     string
		led      int
		own, all int64
		want     int
	}{
		{"as much waits everywhere", 6, 100, 600, usual},
		{"three quarters of that", 6, 75, 600, usual * 3 / 4},
		{"half as much again", 6, 150, 600, usual * 3 / 2},
		{"most of all", 6, 500, 600, usual * maxShareFactor},
		{"next to nothing", 6, 1, 600, usual / maxShareFactor},
		{"no other one is led here", 1, 600, 600, usual},
	} {
		if got := entryShare(usual, x.led, x.own, x.all); got != x.want {
			t.Errorf("%s: %d bytes, want %d", x.name, got, x.want)
		}
	}
}
