package view

import "github.com/waystation/waystation/internal/protocol/feature"

// AllowsUncharged reports whether the feature level allows retries that do not count as an attempt.
func (m *View) AllowsUncharged() bool { return m.state.Cfg.FeatureLevel >= feature.Uncharged }

// AllowsGrowth reports whether the feature level allows adding packets to an open lease.
func (m *View) AllowsGrowth() bool { return m.state.Cfg.FeatureLevel >= feature.Packed }

// AllowsIDWindows reports whether the feature level allows packets with id_window.
func (m *View) AllowsIDWindows() bool { return m.state.Has(feature.Queues) }
