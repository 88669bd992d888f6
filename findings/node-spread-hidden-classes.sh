#!/usr/bin/env bash
# A decoder makes 300 records, all at one place in the code, by `{ ...header, version }`. All have the same properties in
# the same order. How many hidden classes do they have?
#
# One would guess: one, or a few while the code warms up.
# Seen with Node.js 20.20.2: nearly 300. After the first few, each record gets a hidden class of its own. So every place
# that reads such records loses its inline cache, also for the other objects that pass there. `{ version, ...header }` has
# one class. With Node.js 24.21.0, both forms have one.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
npm install --silent --no-audit --no-fund --prefix old node@20.20.2
npm install --silent --no-audit --no-fund --prefix new node@24.21.0

cat > try.cjs <<'JS'
const header = (id) => ({ id, key: 'a key' })

function classesOf(make) {
  const different = []
  for (let id = 0; id < 300; id++) {
    const record = make(id)
    if (!different.some((other) => %HaveSameMap(other, record))) different.push(record)
  }
  return different.length
}

const first = classesOf((id) => ({ ...header(id), version: id }))
const last = classesOf((id) => ({ version: id, ...header(id) }))
console.log(`${process.version}: ${first} classes with the spread first, ${last} with the spread last`)
const [least, most] = process.argv.slice(2).map(Number)
if (first < least || first > most || last !== 1) throw new Error('the behaviour has changed')
JS
old/node_modules/node/bin/node --allow-natives-syntax try.cjs 250 300
new/node_modules/node/bin/node --allow-natives-syntax try.cjs 1 1
