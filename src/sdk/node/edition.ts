/**
 * Nodes look for this text in a program, to find its default budget (protocols/retries.md). harness-hook.ts uses it, so
 * that no minifier drops it.
 */
export const EDITION = 'hp-p2p edition 0.6'
