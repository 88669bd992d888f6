/**
 * Regenerates the guide's screenshots in docs/learning/screenshots: `npm run bench screenshots`. The moving picture of
 * the first screen needs Debian's package apngasm.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'

/** The URL of the built page. The path is relative to dist/test/bench/. */
const PAGE = new URL('../../page/index.html', import.meta.url)
const DESK = { width: 1280, height: 800 }

const PICTURES = [
  { name: 'not-linearizable', address: '7/old-clean/6' },
  { name: 'race', address: '15/reads/3' },
]

const FRAME_MS = 100
const FRAMES_MAX = 200

/** Records one round of the first screen as an animated PNG. A fake clock makes the frames evenly spaced. */
async function recordFirstScreen(browser: Browser): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'catenary-frames-'))
  const page = await browser.newPage({ viewport: { width: 760, height: 680 }, reducedMotion: 'reduce' })
  await page.clock.install()
  await page.goto(PAGE.href)
  await page.waitForSelector('.opening .letter')
  await page.clock.pauseAt(Date.now() + 60_000)
  await page.locator('.opening .play').dispatchEvent('click')
  const isDone = () =>
    page.evaluate("document.querySelector('.opening svg').ariaLabel === 'The reader has B.'")
  let wasDone = false
  for (let frame = 0; frame < FRAMES_MAX; frame++) {
    await page.clock.runFor(FRAME_MS)
    if (wasDone && !(await isDone())) break
    wasDone ||= (await isDone()) === true
    await page.screenshot({ path: join(folder, `frame${String(frame).padStart(3, '0')}.png`) })
  }
  await page.close()
  execFileSync('apngasm', [
    'docs/learning/screenshots/first-screen.png',
    join(folder, 'frame000.png'),
    `${FRAME_MS}`,
    '1000',
    '-z0',
  ])
  rmSync(folder, { recursive: true })
  console.log('docs/learning/screenshots/first-screen.png shows the first screen, moving')
}

const executablePath = process.env['CHROMIUM'] ?? '/usr/bin/chromium'
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'] })
try {
  await recordFirstScreen(browser)
  for (const { name, address } of PICTURES) {
    const page = await browser.newPage({ viewport: DESK })
    await page.goto(`${PAGE.href}#${address}`)
    await page.waitForFunction("performance.getEntriesByName('interactive').length > 0")
    await page.waitForFunction("document.querySelector('[aria-busy=true]') === null")
    await page.evaluate(
      'new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))',
    )
    await page.screenshot({ path: `docs/learning/screenshots/${name}.png`, animations: 'disabled' })
    console.log(`docs/learning/screenshots/${name}.png shows #${address}`)
    await page.close()
  }
} finally {
  await browser.close()
}
