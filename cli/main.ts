#!/usr/bin/env node
/**
 * The entry point of `catenary`. It starts the prebuilt bundle of bundle-entry.ts, because loading the
 * modules one by one would take most of a short command's run time. An installed package has only the bundle.
 */
await import(new URL('../bundle/bundle-entry.js', import.meta.url).href)
