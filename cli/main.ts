#!/usr/bin/env node
/**
 * The entry point of `catenary`. It starts the prebuilt bundle of bundle-entry.ts, because loading the
 * modules one by one would take most of a short command's run time. An installed package has only the bundle.
 */
const NODE_MAJOR_MIN = 26

// npm only warns of an older Node.js. A node would start on it, and fail later on a missing feature.
if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  process.stderr.write(
    `catenary needs Node.js ${NODE_MAJOR_MIN} or later, but this is ${process.versions.node}\n`,
  )
  process.exit(4) // 1 would tell the caller of `get` that its key is absent
}
await import(new URL('../bundle/bundle-entry.js', import.meta.url).href)
