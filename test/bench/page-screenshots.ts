/** Regenerates the screenshots of the guide in docs/page: `npm run screenshots`. */
import { openAt, withBrowser } from './built-page.ts'

const SCREENS = {
  'lecture-1080': { width: 1920, height: 1080 },
  'lecture-720': { width: 1280, height: 720 },
  phone: { width: 390, height: 844 },
}
const DESK = { width: 1280, height: 800 }

const PICTURES = [
  { name: 'not-linearizable', address: '7/old-clean/6', screen: DESK },
  { name: 'race', address: '15/reads/3', screen: DESK },
  { name: 'stage', address: '12/last-term/5', screen: DESK },
  ...['7/old-clean/6', '9/lease/6', '15/slow/3'].flatMap((address) =>
    Object.entries(SCREENS).map(([name, screen]) => ({
      name: `chapter-${Number.parseInt(address, 10)}-${name}`,
      address,
      screen,
    })),
  ),
]

await withBrowser(async (browser) => {
  for (const { name, address, screen } of PICTURES) {
    const page = await openAt(browser, address, screen)
    if (name.includes('lecture')) await page.keyboard.press('f')
    await page.waitForFunction("document.querySelector('[aria-busy=true]') === null")
    await page.evaluate(
      'new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))',
    )
    await page.screenshot({ path: `docs/page/${name}.png`, animations: 'disabled' })
    console.log(`docs/page/${name}.png shows #${address}`)
    await page.close()
  }
})
