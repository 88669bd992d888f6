import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { CHAPTERS } from '../../learn/page/chapters/chapters.ts'
import { positionAt } from '../../learn/page/chapters/position.ts'
import { exportSite } from '../../learn/page/serve/export-site.ts'

test('the exported site has a page without scripts for each chapter, and all its links lead somewhere', async () => {
  const site = mkdtempSync(join(tmpdir(), 'catenary-site-'))
  onTestFinished(() => rmSync(site, { recursive: true }))
  // To save time, the runs of only two chapters are exported.
  const chapters = CHAPTERS.filter(({ number }) => number === 1 || number === 7)
  await exportSite(site, { pageDirectory: join(import.meta.dirname, '../../dist/page'), chapters })
  const read = (name: string) => readFileSync(join(site, 'guide', name), 'utf8')
  for (const { id, number } of CHAPTERS) expect(read(`${id}.html`)).toContain(`<h1>${number} `)
  for (const name of readdirSync(join(site, 'guide'))) {
    expect(read(name)).not.toContain('<script')
    for (const [, file = '', address] of read(name).matchAll(
      /(?:href|src)="(?!https?:)([^"#]*)#?([^"]*)"/g,
    )) {
      expect(existsSync(join(site, 'guide', file)), `${name}: ${file}`).toBe(true)
      if (address) expect(positionAt(address)).toBeTypeOf('object')
    }
  }
  expect(read('07-old-clean-value.html')).toMatch(/n3 has committed B.*x = B \(dirty\).*"looked-at"><b>n3/)
  expect(read('01-one-server.html')).toContain('<li>The power fails.')
  expect(read('../index.html').includes('<a href="guide/index.html">')).toBe(true)
})
