// Draws the heat maps of docs/comparing/COMPARISON.md from the built formulas.
// Usage: npm run docs

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

const load = (path) => import(`../dist/workbench/compare/${path}.js`)
const { PUBLISHED_MAPS, renderMap } = await load('report/map')

for (const [file, options] of Object.entries(PUBLISHED_MAPS))
  writeFileSync(join(import.meta.dirname, '../docs/comparing/results', file), renderMap(options))
