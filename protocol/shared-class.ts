/**
 * Makes `instanceof` accept the instances of every copy of a class. An application may load several copies:
 * one from each of our two packages, and in each package one as an ES module and one as CommonJS.
 *
 * @param name - identifies the class among all packages. It must never change.
 */
export function shareInstanceofAcrossCopies(shared: { readonly prototype: object }, name: string): void {
  const brand = Symbol.for(name)
  Object.defineProperty(shared.prototype, brand, { value: true })
  Object.defineProperty(shared, Symbol.hasInstance, {
    value(this: { readonly prototype: object }, value: object): boolean {
      // A subclass inherits this method, and must not accept the instances of its parent.
      return this === shared ? brand in Object(value) : {}.isPrototypeOf.call(this.prototype, value)
    },
  })
}
