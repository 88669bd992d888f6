import { escapeHtml } from '../checker/explain/text.ts'

/**
 * Markup that `htmlElement` inserts as it is. That function escapes every plain string, so the keys and
 * values that a page shows cannot inject HTML.
 */
export interface EscapedHtml {
  readonly markup: string
}

/**
 * Returns the markup of one HTML element, with a closing tag. It escapes the values of the attributes, and
 * the children that are strings. It does not escape `tag` and the names of the attributes.
 */
export function htmlElement(
  tag: string,
  attributes: Readonly<Record<string, string | number>>,
  ...children: readonly (EscapedHtml | string)[]
): EscapedHtml {
  const attributeMarkup = Object.entries(attributes)
    .map(([name, value]) => ` ${name}="${escapeHtml(String(value))}"`)
    .join('')
  const content = children.map((child) => (typeof child === 'string' ? escapeHtml(child) : child.markup))
  return { markup: `<${tag}${attributeMarkup}>${content.join('')}</${tag}>` }
}
