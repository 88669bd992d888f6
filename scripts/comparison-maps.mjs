// Draws the charts of docs/comparing/COMPARISON.md from the built formulas.
// Usage: npm run docs

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

const load = (path) => import(`../dist/workbench/compare/${path}.js`)
const { PUBLISHED_CHARTS } = await load('report/map')

for (const [file, render] of Object.entries(PUBLISHED_CHARTS))
  writeFileSync(join(import.meta.dirname, '../docs/comparing/results', file), render())
